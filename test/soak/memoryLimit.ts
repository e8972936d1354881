/**
 * Returns a flag of Node.js with which a node sizes its caches as in a container. On a large machine they would hold
 * the whole state, and hide any other growth.
 */
export function makeMemoryLimitFlag(gibibytes: number): string {
  return `--import=data:text/javascript,process.constrainedMemory=()=>${gibibytes * 2 ** 30}`;
}
