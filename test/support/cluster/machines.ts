/** Makes a process and its children meet what is reported of other systems and of shared folders. */

const FAULTS = {
  /** Docker Desktop on a Mac. */
  'no socket modes': `
    const { listen } = net.Server.prototype
    net.Server.prototype.listen = function (options, ...rest) {
      if (options?.readableAll) throw failure('EINVAL')
      return listen.call(this, options, ...rest)
    }
    const { chmod } = fs.promises
    fs.promises.chmod = async (path, mode) => {
      if (fs.statSync(path).isSocket()) throw failure('EINVAL')
      return chmod(path, mode)
    }`,
  'no sockets': `
    const { listen } = net.Server.prototype
    net.Server.prototype.listen = function (options, ...rest) {
      if (options?.path === undefined || !fs.realpathSync(dirname(options.path)).startsWith(folder))
        return listen.call(this, options, ...rest)
      process.nextTick(() => this.emit('error', failure('ENOTSUP')))
      return this
    }`,
  'no links': `
    const { symlink } = fs.promises
    fs.promises.symlink = (target, path) => (path.startsWith(folder) ? Promise.reject(failure('EPERM')) : symlink(target, path))
    fs.linkSync = () => { throw failure('EPERM') }`,
  'no fsync of folders': `
    const refuse = (file) => { if (fs.fstatSync(file).isDirectory()) throw failure('EINVAL') }
    const { fsync, fsyncSync } = fs
    fs.fsyncSync = (file) => { refuse(file); fsyncSync(file) }
    fs.fsync = (file, done) => { try { refuse(file) } catch (error) { return done(error) } fsync(file, done) }`,
  /** The native code stays that of this machine. */
  macOS: `
    createRequire(${JSON.stringify(import.meta.url)})('fs-native-extensions')
    Object.defineProperty(process, 'platform', { value: 'darwin' })`,
  Windows: "Object.defineProperty(process, 'platform', { value: 'win32' })",
  'umask 0': 'process.umask(0)',
}

export type MachineFault = keyof typeof FAULTS

/** The variables that bring these faults about. @param folder the shared folder */
export function imitating(faults: readonly MachineFault[], folder: string): Record<string, string> {
  const preload = `import fs from 'node:fs'
    import { createRequire, syncBuiltinESMExports } from 'node:module'
    import net from 'node:net'
    import { dirname } from 'node:path'
    const folder = ${JSON.stringify(folder)}
    const failure = (code) => Object.assign(new Error(code), { code })
    ${faults.map((fault) => `{${FAULTS[fault]}\n}`).join('\n')}
    syncBuiltinESMExports()`
  return { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(preload)}` }
}
