/** What `require('compasso-cluster/testing')` loads: the module, or advice if this Node cannot require it. */
try {
  module.exports = require('../dist/src/testing/testing.js')
} catch (error) {
  if (error.code !== 'ERR_REQUIRE_ESM') throw error
  const message =
    `compasso-cluster/testing is an ES module, which this Node (${process.versions.node}) cannot require; ` +
    "use await import('compasso-cluster/testing'), or Node 20 from 20.19 on, or Node 22.12 or newer"
  throw Object.assign(new Error(message), { code: error.code })
}
