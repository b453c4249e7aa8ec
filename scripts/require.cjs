/** What `require` loads in both packages: the library, or advice if this Node cannot require an ES module. */
try {
  module.exports = require('../dist/src/client/client.js')
} catch (error) {
  if (error.code !== 'ERR_REQUIRE_ESM') throw error
  const { name } = require('../package.json')
  const message =
    `${name} is an ES module, which this Node (${process.versions.node}) cannot require; ` +
    `use await import('${name}'), or Node 20 from 20.19 on, or Node 22.12 or newer`
  throw Object.assign(new Error(message), { code: error.code })
}
