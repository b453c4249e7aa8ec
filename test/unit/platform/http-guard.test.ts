/** The gateway accepts requests from local programs and from its own pages, but not from other sites. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HttpRequestHead, refusalOf } from '../../../src/platform/process/http-guard.ts'

const nothing: HttpRequestHead = { host: 'localhost:8080', origin: undefined, site: undefined, mode: undefined }
const options = { corsOrigin: 'https://app.example.org', ownNames: ['music.example.org'] }
const ask = (more: Partial<HttpRequestHead>) => refusalOf({ ...nothing, ...more }, options)?.description ?? null

test('IP addresses, local names and the own name are accepted as hosts; domains, which can be rebound, are not', () => {
  for (const host of [
    ...[
      'localhost',
      'LOCALHOST:1',
      'localhost.',
      'a.localhost:8080',
      '127.0.0.1:8080',
      '10.0.0.7',
      '[::1]:8080',
      '[::1]',
    ],
    ...['music.example.org', 'Music.example.org:80'],
  ])
    assert.equal(ask({ host }), null, host)
  for (const host of [
    ...['evil.com', 'evil.com:8080', '127.0.0.1.evil.com', 'localhost.evil.com', '1.2.3', 'xlocalhost.com', '', ':80'],
    ...['evil', '[evil.com]', 'a:b:c', 'user@localhost.evil.com', 'evil.localhost.com'],
  ])
    assert.match(ask({ host }) ?? 'let in', /^the host name .* is not allowed: /, host)
  assert.equal(ask({ host: undefined }), null, 'HTTP/1.0, which no browser speaks')
})

test("requests from the gateway's own pages and from the allowed origin are accepted", () => {
  assert.equal(ask({ origin: 'http://localhost:8080', site: 'same-origin' }), null)
  assert.equal(ask({ origin: 'https://localhost:8080' }), null, 'behind something that does TLS')
  assert.equal(ask({ origin: 'https://app.example.org', site: 'cross-site' }), null)
  for (const origin of [
    'http://evil.com',
    'null',
    'http://localhost:8081',
    'http://app.example.org',
    'https://app.example.org:444',
    '',
  ])
    assert.match(ask({ origin }) ?? 'let in', /^requests from pages of /, origin)
  assert.match(
    refusalOf({ ...nothing, origin: 'https://app.example.org' }, { ...options, corsOrigin: null })!.description,
    /^requests from pages of/,
  )
})

test('a cross-site load without an Origin header is refused, but a link is not', () => {
  assert.match(ask({ site: 'cross-site', mode: 'no-cors' }) ?? 'let in', /other sites/)
  assert.match(ask({ site: 'same-site', mode: 'no-cors' }) ?? 'let in', /other sites/)
  assert.equal(ask({ site: 'cross-site', mode: 'navigate' }), null)
  assert.equal(ask({ site: 'same-origin', mode: 'cors' }), null)
  assert.equal(ask({ site: 'none', mode: 'navigate' }), null)
})
