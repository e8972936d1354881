// This plugin matters only if the project has the package `node`. Yarn would run that package's install script with the
// program that the script has yet to install. The plugin gives it the Node.js that runs Yarn.
const path = require("node:path");

function wrapScriptExecution(execute, _project, { scope, name }, _script, { env }) {
  if (scope === null && name === "node") env.PATH = path.dirname(process.execPath) + path.delimiter + env.PATH;
  return execute;
}

module.exports = { name: "install-node", factory: () => ({ hooks: { wrapScriptExecution } }) };
