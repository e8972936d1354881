/** Rules that are switched off: their example runs break a rule in the code of the built page, and only there. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { rolldown } from "rolldown";
import { beforeAll, describe, expect, it } from "vitest";
import { switchedRules } from "../../scripts/switched-rules.mjs";
import { type Description, readDescription, writeDescription } from "../../tools/playground/run/runDescription.ts";
import { PlaygroundRun } from "../../tools/playground/run/playgroundRun.ts";
import { RULES } from "../../tools/playground/run/switchableRules.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();
/** The class with the switches that the build of the page adds. */
let Built: typeof PlaygroundRun;

beforeAll(async () => {
  const input = "tools/playground/run/playgroundRun.ts";
  const bundle = await rolldown({ input, platform: "node", tsconfig: false, plugins: [switchedRules] });
  const file = join(dir, "play.mjs");
  await bundle.write({ file, format: "esm" });
  await bundle.close();
  ({ PlaygroundRun: Built } = (await import(pathToFileURL(file).href)) as { PlaygroundRun: typeof PlaygroundRun });
});

function described(text: string): Description {
  const read = readDescription(text);
  if (!read.ok) throw new Error(read.error);
  return read.value;
}

describe("rules that are switched off", () => {
  it.each(Object.entries(RULES))(
    "The example run of %s breaks a rule without it, and none with it",
    (name, { run }) => {
      const { off, ...withRule } = described(run);
      expect(off).toBe(name);
      expect(writeDescription(described(run))).toBe(run);
      const [broken, whole] = [new Built(described(run)), new Built(withRule)];
      // Both run at the same time, like two networks on a page.
      for (let ms = 0; ms <= withRule.lengthMs; ms += 100) for (const played of [broken, whole]) played.runUntil(ms);
      expect(broken.violation?.oracle).toMatch(/^(finality|views|promises)$/);
      expect(whole.violation).toBeUndefined();
      const plain = new PlaygroundRun(withRule);
      plain.runUntil(Infinity);
      expect(whole.traceHash).toBe(plain.traceHash);
    },
  );

  it("Rules cannot be switched off outside the built page", () => {
    expect(() => new PlaygroundRun(described(RULES.twoVotes.run))).toThrow(
      "only in what `npm run generate playground` builds",
    );
  });
});
