// Ends the process if Node.js is too old. The command, the build, `npm test` and the libraries that run a node or an
// application import this first, because their other code would fail there with a stack trace.

const OLDEST_MAJOR = 26;
const WRONG_USAGE = 2;

if (Number.parseInt(process.versions.node) < OLDEST_MAJOR) {
  console.error(`cairn needs Node.js ${OLDEST_MAJOR} or newer; this is ${process.versions.node}.`);
  process.exit(WRONG_USAGE);
}
