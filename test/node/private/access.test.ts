import { expect, test } from "vitest";
import { TERMS_RULES } from "../../../chain/versions.ts";
import { requirePrivateChainSupport } from "../../../src/cli/producers/proposalChecks.ts";
import type { Producers } from "../../../src/client/responseGuards.ts";
import { listAccessProblems } from "../../../src/node/health/health.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

test.each([
  [false, "nothing", []],
  [false, "writing", ["PEER_PORT_TAKES_WRITES"]],
  [false, "everything", ["PEER_PORT_OPEN"]],
  [true, "nothing", []],
  [true, "writing", []],
  [true, "everything", []],
] as const)("Private: %s, token for %s gives %j", (isPrivate, tokenFor, codes) => {
  expect([...listAccessProblems({ isPrivate, tokenFor })].map(({ code }) => code)).toEqual(codes);
});

test("The doctor warns of closed HTTP on an open chain, and not on a private one", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  const run = (words: string) => answerOf(words.split(" "), root);
  const findings = async (dir: string, flag: string): Promise<string> => {
    await run(`init ${dir} ${flag} --application kv --listen 127.0.0.1:${port} --http 127.0.0.1:${port + 1}`);
    return (await run(`doctor ${dir} --token ${"a".repeat(32)} --set http.readWithoutToken=false`)).out;
  };
  expect(await findings("open", "--open")).toMatch(/warning +access +HTTP needs a token, but the chain is open/);
  expect(await findings("closed", "--private")).toMatch(/^(?!.*\baccess\b).*is consistent/s);
});

test("Closing a chain with earlier rules is refused with the rules that it needs", async () => {
  const now = { versions: { rules: TERMS_RULES - 1, application: 1 } } as Producers;
  await expect(requirePrivateChainSupport(now, {})).rejects.toThrow(/needs version 5\n.*--upgrade/s);
});
