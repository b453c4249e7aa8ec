/** What `require` loads in both packages. */
module.exports = require('./require-module.cjs')(() => require('../dist/src/client/client.js'))
