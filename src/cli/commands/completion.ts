/** `compasso completion`: prints a script with which a shell completes commands, options and names. The script asks tab.ts. */
import { join } from 'node:path'
import { Argument, type Command } from 'commander'
import { print } from '../terminal/output.ts'

const HELP = `
Install it, once. For zsh, choose a folder that is in your fpath before compinit runs.
  ./compasso completion bash >> ~/.bashrc
  ./compasso completion zsh > ~/.zsh/_compasso
  ./compasso completion fish > ~/.config/fish/completions/compasso.fish

The script completes commands, options, services, fields, channels and users. Generate it again if you move the
checkout.
It works after "compasso", and in bash also after "npx". To try it in the current shell only:
  source <(./compasso completion bash)
`

/** The exit code with which tab.ts asks the shell to complete a path. */
export const FILES = 10

/** By its path: outside the checkout, `npx compasso` would fetch somebody else's package. */
const TAB = `node '${join(import.meta.dirname, '..', 'tab.js').replaceAll("'", "'\\''")}'`

// Names come from other users, so the shell must never expand them. COMP_WORDS is of no use, because it splits field=value.
const bash = `# compasso completion for bash
_compasso() {
  local line="\${COMP_LINE:0:COMP_POINT}" words found word
  read -a words <<< "$line"
  [[ "$line" == *[^\\\\]' ' ]] && words+=('')
  if [[ "\${words[0]}" == npx ]]; then
    words=("\${words[@]:1}")
    [[ "\${words[0]}" == compasso && \${#words[@]} -gt 1 ]] || { compopt -o default 2>/dev/null; return 0; }
  fi
  [[ "\${words[\${#words[@]}-1]}" == *[=:]* ]] && return 0
  found=$(${TAB} "\${words[@]:1}" 2>/dev/null)
  [[ $? == ${FILES} ]] && compopt -o default 2>/dev/null
  [[ "$found" == *= ]] && compopt -o nospace 2>/dev/null
  while IFS= read -r word; do
    [[ -n "$word" ]] && printf -v word %q "$word" && COMPREPLY+=("$word")
  done <<< "$found"
  return 0
}
complete -F _compasso compasso npx`

const zsh = `#compdef compasso
_compasso() {
  local -a found
  found=(\${(f)"$(${TAB} "\${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
  if (( $? == ${FILES} )); then _files; return; fi
  compadd -S '' -- \${(M)found:#*=}
  compadd -- \${found:#*=}
  (( $#found ))
}
if [[ "\${funcstack[1]}" == _compasso ]]; then _compasso "$@"; else compdef _compasso compasso; fi`

const fish = `# compasso completion for fish
function __compasso
  set -l words (commandline -opc)
  set -e words[1]
  set -l current (commandline -ct)
  ${TAB} $words "$current" 2>/dev/null
  test $status = ${FILES}; and __fish_complete_path "$current"
end
complete -c compasso -f -a '(__compasso)'`

export const SCRIPTS = { bash, zsh, fish }

export function addCompletion(program: Command): void {
  program
    .command('completion')
    .description('Print a completion script for a shell.')
    .addArgument(new Argument('<shell>').choices(Object.keys(SCRIPTS)))
    .addHelpText('after', HELP)
    .action((shell: keyof typeof SCRIPTS) => print(SCRIPTS[shell]))
}
