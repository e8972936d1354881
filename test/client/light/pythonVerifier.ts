/** Runs the command lines of `check_proof.py` in one process, because a start costs much more than a check. */
import { spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { afterAll } from "vitest";

export interface Verdict {
  readonly status: number;
  readonly out: string;
}

/** An exception, or any text on standard error, gives the status -1, so that it does not count as a refusal. */
const PROGRAM = `
import contextlib, io, json, sys, traceback, check_proof
for line in sys.stdin:
    sys.argv[1:] = json.loads(line)
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
        try:
            status = check_proof.main()
        except (Exception, SystemExit):
            traceback.print_exc()
    print(json.dumps({"status": -1 if err.getvalue() else status, "out": out.getvalue() + err.getvalue()}), flush=True)
`;

/** Starts the verifier for a test file. @returns the function that runs a command line; undefined without Python */
export function usePythonVerifier(): ((args: readonly string[]) => Promise<Verdict>) | undefined {
  if (spawnSync("python3", ["--version"]).status !== 0) return undefined;
  const cwd = join(import.meta.dirname, "../../../tools/proofs");
  const child = spawn("python3", ["-B", "-c", PROGRAM], { cwd, stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  afterAll(() => void child.stdin.end());
  return async (args) => {
    child.stdin.write(`${JSON.stringify(args)}\n`);
    return JSON.parse((await lines.next()).value as string) as Verdict;
  };
}
