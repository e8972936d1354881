/**
 * Prints the `console` output of isolated code with a rate limit, so that queries cannot fill the disk through the
 * node's log.
 */

export const LINES_PER_MINUTE = 600;
const MINUTE_MS = 60_000;

let redirected: ((line: string) => void) | undefined;

/** Runs synchronous work, during which isolated code prints elsewhere than to the standard output. */
export function redirectConsole<T>(print: (line: string) => void, work: () => T): T {
  const before = redirected;
  redirected = print;
  try {
    return work();
  } finally {
    redirected = before;
  }
}

export function createConsolePrinter(
  name: string,
  print = (line: string): void => (redirected ?? console.log)(line),
  now: () => number = () => performance.now(),
): (line: string) => void {
  let [since, lines] = [now(), 0];
  return (line) => {
    if (now() >= since + MINUTE_MS) [since, lines] = [now(), 0];
    if (++lines <= LINES_PER_MINUTE) print(`${name}: ${line}`);
    else if (lines === LINES_PER_MINUTE + 1) print(`${name}: prints too much; the rest of this minute is left out`);
  };
}
