/** Shows the progress of a long command in one line of the terminal. */
import { formatSeconds } from "../terminal.ts";

const REDRAW_INTERVAL_MS = 200;

/**
 * Updates the progress line. The callback gets the elapsed seconds, and runs only when the line is redrawn.
 * @param atOnce whether to redraw it in any case, because no further update follows soon
 */
export type ShowProgress = (textOf: (seconds: number) => string, atOnce?: boolean) => void;

/** Runs work that shows its progress on standard error, if that is a terminal. The line is erased at the end. */
export async function withProgress<T>(work: (show: ShowProgress) => Promise<T>): Promise<T> {
  using line = openProgressLine();
  return await work(line.show);
}

/** Opens the line of {@link withProgress} for synchronous work, which must erase it or dispose of it. */
export function openProgressLine(): { readonly show: ShowProgress; readonly erase: () => void } & Disposable {
  const started = performance.now();
  let shownAt = Number.NEGATIVE_INFINITY;
  const erase = (): void => {
    if (Number.isFinite(shownAt)) process.stderr.write("\r\x1b[K");
  };
  return {
    show: (textOf, atOnce = false) => {
      if (!process.stderr.isTTY || (!atOnce && performance.now() < shownAt + REDRAW_INTERVAL_MS)) return;
      shownAt = performance.now();
      // Truncate to the terminal's width, because a wrapped line cannot be overwritten.
      const text = textOf((shownAt - started) / 1000).slice(0, (process.stderr.columns || 80) - 1);
      process.stderr.write(`\r${text}\x1b[K`);
    },
    erase,
    [Symbol.dispose]: erase,
  };
}

/** Runs synchronous work that checks a state, and shows the bytes that it reports. */
export function withStateProgress<T>(work: (onRead: (bytes: number) => void) => T): T {
  using line = openProgressLine();
  return work((bytes) => line.show(() => formatStateProgress("checking", bytes)));
}

export function formatStateProgress(doing: "checking" | "copying" | "writing", bytes: number): string {
  return `${doing} the state: ${Math.round(bytes / 1e6)} MB`;
}

export function formatRebuildProgress(bytes: number): string {
  return `rebuilding the manifest: ${Math.round(bytes / 1e6)} MB read`;
}

/** Formats progress, such as "40 %, 12 s left". */
export function formatPercentDone(done: number, total: number, seconds: number): string {
  const share = total === 0 ? 1 : Math.min(1, done / total);
  const left = share === 0 || seconds < 1 ? "" : `, ${formatSeconds((seconds / share) * (1 - share))} left`;
  return `${Math.floor(100 * share)} %${left}`;
}
