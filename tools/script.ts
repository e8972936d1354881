/** Helpers of programs that are started by their file. */
import { pathToFileURL } from "node:url";

/** Runs `main` when the process was started with its file, and not when others import it. */
export async function runAsScript(url: string, main: () => Promise<number | void>): Promise<void> {
  if (process.argv[1] === undefined || url !== pathToFileURL(process.argv[1]).href) return;
  const status = await main();
  if (status !== undefined) process.exitCode = status;
}

/** Writes a progress message to standard error. */
export function logProgress(text: string): void {
  process.stderr.write(`${text}\n`);
}
