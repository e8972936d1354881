/** Opens the state of a backup, a snapshot file or a node's directory, and changes none of them. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { buildCairnArguments } from "../../devnet/nodeProcess.ts";
import { isNodeDirectory } from "../../directory/findApplication.ts";
import { makeLockedScratchDir, removeScratchDir } from "../../inspect/scratchDirs.ts";
import { openStoredChain, type StoredChain } from "../../recovery/chainCopy.ts";
import { Failure } from "../../system/failure.ts";

/** Runs a command of this program, whose messages go to the terminal. @returns whether it has succeeded */
export async function runCairn(
  args: readonly string[],
  {
    stdout = "ignore",
    signal,
  }: { readonly stdout?: "ignore" | "inherit"; readonly signal?: AbortSignal | undefined } = {},
): Promise<boolean> {
  const child = spawn(process.execPath, buildCairnArguments(args), { stdio: ["ignore", stdout, "inherit"] });
  const stop = (): void => void child.kill();
  signal?.addEventListener("abort", stop);
  if (signal?.aborted) stop();
  const [status] = (await once(child, "close").finally(() => signal?.removeEventListener("abort", stop))) as [
    number | null,
  ];
  return status === 0;
}

/** Runs `use` on the state of a source. A backup or a snapshot is restored into a temporary directory for that time. */
export async function withCopySource<T>(
  source: string,
  use: (chain: StoredChain) => Promise<T> | T,
  signal?: AbortSignal,
): Promise<T> {
  if (!existsSync(source))
    throw new Failure("unavailable", `--from ${source}: there is no such backup, snapshot file or node's directory`);
  const scratch = isNodeDirectory(source) ? undefined : makeLockedScratchDir("cairn-copy-");
  let chain: StoredChain | undefined;
  try {
    const dir = scratch === undefined ? source : join(scratch, "node");
    const kind = statSync(source).isDirectory() ? "backup" : "snapshot";
    if (scratch !== undefined && !(await runCairn([kind, "restore", "--", source, dir], { signal })))
      throw new Failure("unavailable", `--from ${source}: it cannot be restored as a ${kind}`);
    return await use((chain = openStoredChain(dir)));
  } finally {
    chain?.state.endRead();
    chain?.state.close();
    if (scratch !== undefined) removeScratchDir(scratch);
  }
}
