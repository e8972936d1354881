/** A command that waits says what for. */
import { expect, onTestFinished, test, vi } from "vitest";
import { withStallWarning } from "../../src/cli/operate/stallWarning.ts";
import { ClientError } from "../../src/client/index.ts";

test("A waiting command names each new reason once, and that Ctrl-C withdraws nothing", async () => {
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const quorum = (message: string) => ({ problems: [{ code: "QUORUM_UNREACHABLE", message }] });
  const answers = [new ClientError("UNREACHABLE", "cannot reach a"), quorum("1 is up"), quorum("2 are up")];
  const work = Promise.withResolvers<string>();
  const status = async () => {
    const answer = answers.shift() ?? (work.resolve("done"), await new Promise(setImmediate), { problems: [] });
    if (answer instanceof Error) throw answer;
    return answer;
  };
  expect(await withStallWarning({ status }, work.promise)).toBe("done");
  expect(write.mock.calls.map(([text]) => String(text).trim())).toEqual([
    "waiting: cannot reach a",
    "Ctrl-C ends the wait, but does not withdraw what was sent",
    "waiting: 1 is up",
  ]);
});
