/** Helpers for files that are run directly as scripts. */
import { pathToFileURL } from "node:url";

/** Runs `main` only if the module at `url` is the process's entry point, not when it is imported. */
export async function runAsScript(url: string, main: () => Promise<number | void>): Promise<void> {
  if (process.argv[1] === undefined || url !== pathToFileURL(process.argv[1]).href) return;
  const status = await main();
  if (status !== undefined) process.exitCode = status;
}

/** Writes a progress message to standard error. */
export function logProgress(text: string): void {
  process.stderr.write(`${text}\n`);
}
