/** What `require('compasso-cluster/testing')` loads. */
module.exports = require('./require-module.cjs')(() => require('../dist/src/testing/testing.js'), '/testing')
