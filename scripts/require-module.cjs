const { name } = require('../package.json')

/** Loads an ES module of this package for `require`, or throws advice. `subpath` follows the package's name. */
module.exports = (requireIt, subpath = '') => {
  try {
    return requireIt()
  } catch (error) {
    // Jest has a `require` of its own, which reads an ES module as a script or refuses it.
    const isInJest = typeof jest !== 'undefined'
    if (error.code !== 'ERR_REQUIRE_ESM' && !(isInJest && error.name === 'SyntaxError')) throw error
    const load = `use await import('${name}${subpath}')`
    const advice = isInJest
      ? `Jest cannot require; ${load}, and run Jest with NODE_OPTIONS=--experimental-vm-modules`
      : `this Node (${process.versions.node}) cannot require; ${load}, or Node 20 from 20.19 on, or Node 22.12 or newer`
    throw Object.assign(new Error(`${name}${subpath} is an ES module, which ${advice}`), { code: 'ERR_REQUIRE_ESM' })
  }
}
