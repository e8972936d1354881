/**
 * Prints the `console` output of isolated code with a rate limit, so that queries cannot fill the disk through the
 * node's log.
 */

export const LINES_PER_MINUTE = 600;
const MINUTE_MS = 60_000;

export function createConsolePrinter(
  name: string,
  print: (line: string) => void = console.log,
  now: () => number = () => performance.now(),
): (line: string) => void {
  let [since, lines] = [now(), 0];
  return (line) => {
    if (now() >= since + MINUTE_MS) [since, lines] = [now(), 0];
    if (++lines <= LINES_PER_MINUTE) print(`${name}: ${line}`);
    else if (lines === LINES_PER_MINUTE + 1) print(`${name}: prints too much; the rest of this minute is left out`);
  };
}
