/** Ends the running commands when this process ends, also by `kill -9`. One shell waits for that. */
import { type Shell, startShell } from './shell.ts'

/**
 * It reads which sessions begin and end, and at the end of its input does what processes.ts does. Its pause is shorter
 * than what remains of the shortest lease, so a command is gone before its job is taken again.
 */
const SCRIPT = `
all=' '
while read -r sign id; do
  case $sign in
    +) all="$all$id " ;;
    -) all="\${all%% $id *} \${all#* $id }" ;;
  esac
done
[ "$all" = ' ' ] && exit
send() {
  for id in $all; do kill -s "$1" -- "-$id"; done
  for file in /proc/[0-9]*/stat; do
    read -r line <"$file" || continue
    set -- "$1" \${line##*) }
    case $all in *" $5 "*) [ "$4" = "$5" ] || kill -s "$1" "\${line%% *}" ;; esac
  done
}
send TERM
sleep 0.3
send KILL`

const sessions = new Set<number>()
let shell: Shell | undefined
let starting: Promise<void> | undefined

/** Starts the guard, unless it runs. It is replaced if somebody kills it. */
export function requireGuard(): Promise<void> {
  starting ??= startShell(SCRIPT).then(
    (started) => {
      shell = started
      for (const id of sessions) shell.stdin.write(`+ ${id}\n`)
      shell.on('exit', (_, signal) => {
        shell = starting = undefined
        if (signal !== null) requireGuard().catch(() => {})
      })
    },
    (error) => {
      starting = undefined
      throw error
    },
  )
  return starting
}

export function guard(session: number): void {
  sessions.add(session)
  shell?.stdin.write(`+ ${session}\n`)
}

export function unguard(session: number): void {
  if (sessions.delete(session)) shell?.stdin.write(`- ${session}\n`)
}
