import type { Config } from '../../platform/config/config.ts'

export const AN_ADMINISTRATORS_LOGIN = "an administrator's COMPASSO_USER and COMPASSO_PASSWORD"

/** Whether the command acts as a user, and so leaves the cluster's key to the console. A key file takes precedence. */
export const usesLogin = ({ keyFile, login }: Config): boolean => keyFile === null && login !== null
