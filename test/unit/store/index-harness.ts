/** Public files with random lines, and with indexes of a tiny shape, so that a few lines make many levels. */

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BlockSums } from '../../../src/core/records/sums.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { escapeJson } from '../../../src/protocol/escape.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { PublicFiles, publicPath } from '../../../src/store/files/files.ts'
import type { Shape } from '../../../src/store/files/index/nodes.ts'
import type { Readable } from '../../../src/store/files/lines.ts'

export const TINY: Shape = { stretchBytes: 400, children: 3, pageKeys: 4 }

const directories: string[] = []
const opened = new Set<Opened>()

export function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'compasso-index-'))
  directories.push(directory)
  mkdirSync(join(directory, 'private'))
  return directory
}

export function removeDirectories(): void {
  for (const one of opened) one.close()
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
}

export type Opened = { files: PublicFiles; warnings: string[]; close(): void }

/** Opens a file as a start does. @param indexShape null for the real one */
export function open(directory: string, log: string, indexShape: Shape | null = TINY): Opened {
  const warnings: string[] = []
  const files = new PublicFiles({
    app: { catalog: CATALOG },
    directory,
    logger: { warn: (text) => warnings.push(text) },
    onFailure: (error) => assert.fail(error),
    onFull: () => assert.fail('full'),
    ...(indexShape && { indexShape }),
  })
  const sums = new BlockSums()
  if (existsSync(publicPath(directory, log))) sums.update(readFileSync(publicPath(directory, log)))
  files.open(log, sums)
  const one: Opened = { files, warnings, close: () => void (opened.delete(one) && files.close()) }
  opened.add(one)
  return one
}

/** @param isEscaped false for the spelling of earlier versions */
export function lineOf(n: number, body: Data, isEscaped = true): string {
  const text = JSON.stringify({ n, clock: n, origin: 'server-1@1', seq: n, id: `i${n}`, time: n, ...body })
  return `${isEscaped ? escapeJson(text) : text}\n`
}

/** Lines of positions `from` to `to`. */
export const linesOf = (from: number, to: number, bodyOf: (n: number) => Data): Buffer =>
  Buffer.from(Array.from({ length: to - from + 1 }, (_, i) => lineOf(from + i, bodyOf(from + i))).join(''))

/** The same file, which counts what is read of it. */
export function counting(file: Readable): Readable & { reads: number; bytes: number } {
  const { readThen: _, ...withoutCallbacks } = file
  const counted = {
    ...withoutCallbacks,
    reads: 0,
    bytes: 0,
    async read(start: number, end: number): Promise<Buffer> {
      const bytes = await file.read(start, end)
      counted.reads += Number(bytes.length > 0)
      counted.bytes += bytes.length
      return bytes
    },
  }
  return counted
}
