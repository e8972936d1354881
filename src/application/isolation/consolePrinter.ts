/** Prints the `console` of isolated code. Anybody who can query could otherwise have it fill the disk of the node's log. */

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
