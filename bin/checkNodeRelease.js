// Ends the process if Node.js is too old. The command, the build and `npm test` run this first, because their other code
// would fail there with a stack trace. So this file and its importers keep to syntax that old releases can read.

const OLDEST_MAJOR = 26;
const WRONG_USAGE = 2;

if (Number.parseInt(process.versions.node) < OLDEST_MAJOR) {
  console.error(`cairn needs Node.js ${OLDEST_MAJOR} or newer; this is ${process.versions.node}.`);
  process.exit(WRONG_USAGE);
}
