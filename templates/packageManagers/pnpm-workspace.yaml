# pnpm runs only the install scripts that are allowed here. The package `node` is for a machine with an old Node.js.
allowBuilds:
  node: true
