/** Payloads for tests. */

import { type Data, readBody } from '../../src/protocol/envelope.ts'
import { decodeRequest, encode } from '../../src/protocol/msgpack/codec.ts'

/** The JSON of a payload with everything that JavaScript would change. */
export const AWKWARD =
  '{"t":21.0,"2":-0.0,"1":18446744073709551615,"__proto__":{"a":1,"a":2},"raw":{"$bin":"b2zDoQ=="},' +
  '"timestamp":{"$msgpack":"1/8db8VUAAAACg=="},"keys":{"$msgpack":"gsQBAQGAAg=="},"text":"é\\u001b\\u2028<b>"}'

/** The same in MessagePack. */
export const AWKWARD_BYTES = Buffer.from(
  '88 a174cb4035000000000000 a132cb8000000000000000 a131cfffffffffffffffff a95f5f70726f746f5f5f82a16101a16102 '
    .concat('a3726177c4046f6cc3a1 a974696d657374616d70d7ff1d6fc5540000000a a46b65797382c40101018002 ')
    .concat('a474657874a9c3a91be280a83c623e')
    .replaceAll(' ', ''),
  'hex',
)

/** Marks the place of a payload in `withBytes`. */
export const HERE = '(the payload)'

/** Encodes a value, with these bytes in the place of each HERE. */
export const withBytes = (value: unknown, payload: Buffer): Buffer =>
  Buffer.from(
    encode(value).toString('latin1').split(encode(HERE).toString('latin1')).join(payload.toString('latin1')),
    'latin1',
  )

/** The data of each request in a body, as a server reads it. */
export const received = (body: Uint8Array): Data[] => readBody(decodeRequest(body)).requests.map(({ data }) => data)
