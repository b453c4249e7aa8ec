/** Logging in and out. The token is in a cookie that this page cannot read. */
import { signal } from '@preact/signals'
import { useState } from 'preact/hooks'
import { type ApiError, request } from './api.ts'
import { linkTo, param, route } from './route.ts'
import { user } from './settings.ts'
import { t } from './words.ts'

/** With `amqp`, the page comes from a listener's management port. */
type Session = { user: string | null; required: boolean; amqp?: true }

/** A token may end while the page is open. */
const CHECK_MS = 15_000

const session = signal<Session>({ user: null, required: false })

export const needsLogin = (): boolean => session.value.user === null && session.value.required

export const isOnManagementPort = (): boolean => session.value.amqp === true

export const showsLogin = (): boolean => needsLogin() || (session.value.user === null && route.value[0] === 'login')

export async function watchSession(): Promise<void> {
  const before = session.value
  const next = await request<Session>('/session').catch(() => before)
  // An answer that a login or a logout has overtaken would undo it.
  if (session.value === before && JSON.stringify(next) !== JSON.stringify(before)) session.value = next
  setTimeout(watchSession, CHECK_MS)
}

/** Only the console can delete the cookie. @returns whether it has done so */
async function logOut(): Promise<boolean> {
  const response = await fetch('/session', { method: 'DELETE' }).catch(() => null)
  if (!response?.ok) return false
  user.value = 'guest'
  session.value = { ...session.value, user: null }
  return true
}

/** The address keeps the page to which the login leads back, so that a reload does not lose it. */
function goToLogin(): void {
  if (route.value[0] !== 'login')
    location.assign(`${linkTo('login')}?${new URLSearchParams({ back: location.hash.slice(1) })}`)
}

export function SessionButton() {
  /** The session and the page for which a logout has failed. Each is replaced by a new object when it changes. */
  const [failed, setFailed] = useState<{ session: Session; route: string[] } | null>(null)
  const name = session.value.user
  const press = async (): Promise<void> => {
    setFailed(null)
    if (name === null) goToLogin()
    else if (!(await logOut())) setFailed({ session: session.value, route: route.value })
  }
  return (
    <>
      {name !== null && failed?.session === session.value && failed.route === route.value && (
        <span class="bad" role="alert">
          {t('You are still logged in. Try again.', 'Você ainda não saiu. Tente de novo.')}
        </span>
      )}
      <button type="button" class="quiet" onClick={press}>
        {name === null ? t('Log in', 'Entrar') : t(`Log out ${name}`, `Sair (${name})`)}
      </button>
    </>
  )
}

function reasonToLogIn({ amqp, required }: Session): string {
  if (amqp)
    return t('Use the name and the password from your AMQP address.', 'Use o nome e a senha do seu endereço AMQP.')
  if (required)
    return t(
      'This cluster is closed. Log in as for AMQP, or ask its operator for a password.',
      'Este cluster é fechado. Entre como no AMQP, ou peça uma senha a quem o administra.',
    )
  return t(
    'With a password, only you can write under your name and read your direct messages.',
    'Com uma senha, só você escreve em seu nome e lê suas mensagens diretas.',
  )
}

export function Login() {
  const [problem, setProblem] = useState<ApiError | null>(null)
  const { required, amqp } = session.value
  const logIn = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    const form = new FormData(event.target as HTMLFormElement)
    const name = String(form.get('user')).trim()
    setProblem(null)
    try {
      await request('/session', { user: name, password: form.get('password'), claim: form.has('claim') })
      user.value = name
      if (route.value[0] === 'login') location.replace(`#${param('back')}`)
      session.value = { ...session.value, user: name }
    } catch (error) {
      setProblem(error as ApiError)
    }
  }
  return (
    <form class="login" method="post" onSubmit={logIn}>
      <h1>{t('Log in', 'Entrar')}</h1>
      <p class="faint">{reasonToLogIn(session.value)}</p>
      <label for="login-user">{t('Name', 'Nome')}</label>
      <input id="login-user" name="user" required maxLength={amqp ? 255 : 64} autocomplete="username" />
      <label for="login-password">{t('Password', 'Senha')}</label>
      <input
        id="login-password"
        name="password"
        type="password"
        required
        minLength={required ? 1 : 8}
        autocomplete="current-password"
      />
      {!required && (
        <label>
          <input name="claim" type="checkbox" /> {t('This is my first password', 'Esta é minha primeira senha')}
        </label>
      )}
      <button type="submit" class="primary">
        {t('Log in', 'Entrar')}
      </button>
      <output class="bad">
        {problem?.reason === 'wrong_password'
          ? t('Wrong name or password.', 'Nome ou senha incorretos.')
          : problem?.message}
      </output>
    </form>
  )
}
