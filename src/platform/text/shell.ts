export { shellWord } from '../../protocol/shell.ts'
