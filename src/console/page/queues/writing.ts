/** Sends a write. One whose fate is unknown keeps its id, so that it takes effect once when it is sent again. */
import { useRef } from 'preact/hooks'
import { type ApiError, call, isUncertain, mayHaveArrived, newId } from '../api.ts'
import { capitalised, t } from '../words.ts'

export function useWriting(): <Result>(service: string, params: object | string) => Promise<Result> {
  const attempt = useRef<{ request: string; id: string } | null>(null)
  return async <Result>(service: string, params: object | string) => {
    const request = JSON.stringify([service, params])
    if (attempt.current?.request !== request) attempt.current = { request, id: newId() }
    try {
      const result = await call<Result>(service, params, attempt.current.id)
      attempt.current = null
      return result
    } catch (error) {
      if (!mayHaveArrived(error as ApiError)) attempt.current = null
      throw error
    }
  }
}

export function problemOf(error: ApiError): string {
  if (!isUncertain(error)) return capitalised(error.message)
  return t(
    `There was no confirmation: ${error.message}. You can try again with the same button; it will take effect only once.`,
    `Não houve confirmação: ${error.message}. Pode tentar de novo com o mesmo botão; o efeito ocorre só uma vez.`,
  )
}
