/** The health ports of a node's roles. One that was taken has moved, and all threads of the node know where to. */
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'
import type { Config } from '../config/config.ts'

export type Role = keyof typeof HEALTH_OFFSETS
export type MovedPorts = Partial<Record<Role, number>>

const MOVED = 'compasso: moved health ports'

const movedPorts = (): MovedPorts => (getEnvironmentData(MOVED) as MovedPorts | undefined) ?? {}

export const shareMovedPorts = (moved: MovedPorts): void => setEnvironmentData(MOVED, moved)

/** The health port of a role of this node; 0 for any free port. */
export const healthPortOf = ({ healthPort }: Config, role: Role): number =>
  movedPorts()[role] ?? (healthPort && healthPort + HEALTH_OFFSETS[role])
