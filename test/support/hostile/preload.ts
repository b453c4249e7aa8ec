/**
 * The launcher of a hostile cluster imports this module before anything else. It makes the launcher start its processes through
 * a shell script, which can hold them back or put another program in front (control.ts).
 */
const script = process.env.COMPASSO_TEST_SCRIPT
if (script !== undefined) process.execPath = script
