/** Release 0.5.0 ignores the option `logins` in trusted code, so such code needs rules that this release cannot run. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { writeCode } from "../../../src/directory/codeFiles.ts";
import { unwrapDirectoryResult } from "../../../src/cli/error.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { SILENT, startNode } from "../../../src/index.ts";
import { loadPackedApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { encodePackedFile } from "../../../src/runtime/loading/packedFile.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { backdateRules } from "../../fixtures/nodeDirectories.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

const FIRST = `import { application } from "cairn-ledger/application";
import { accounts } from "cairn-ledger/accounts/v2";
const admins = { ann: "252d0d1030139b1124be6a018d246409ba59df2bb6e9d80de2b02a2d3f6ac750" };
const options = { inbox: true, adminApprovals: 1, organisations: { north: { title: "North", admins } } };
export default application("toy", {}).use(accounts(options))`;
const SECOND = `${FIRST}.nextVersion().use(accounts({ ...options, logins: true }))`;
const REFUSAL = expect.stringContaining(
  "logins needs version 8 of the rules, because release 0.5.0 computes other results",
);
const ADDRESS = await reserveAddress();

function pack(version: number, text: string) {
  const modules = [{ path: "toy.js", imports: {}, text }];
  return unwrapOrFail(
    encodePackedFile({ name: "toy", version, isIsolated: false, entry: "toy.js", modules }),
    "invalid",
  );
}

test("A trusted version with logins passes its trial only with rules 8", async () => {
  const root = scratchDirectory();
  writeFileSync(join(root, "toy.cairn"), pack(1, FIRST).bytes);
  await answerOf(`init a --application ./toy.cairn --trusted --listen ${ADDRESS}`.split(" "), root);
  backdateRules([join(root, "a")], 7);
  const second = pack(2, SECOND);
  writeCode(join(root, "a"), "installed", second);
  const read = unwrapDirectoryResult(readNodeDirectory(join(root, "a"), {}));
  const node = await startNode({
    ...read,
    config: { ...read.config, p2p: { ...read.config.p2p, listen: "127.0.0.1:0" } },
    log: SILENT,
    onFatal: (error) => expect.unreachable(error.message),
  });
  onTestFinished(() => node.stop());
  const tryVersion = async (version: number, rules?: number) => {
    const trial = node.api.tryUpgrade(version, second.code, rules);
    return "report" in trial ? await trial.report : trial;
  };
  expect(await tryVersion(2)).toMatchObject({ state: "fails", because: REFUSAL });
  expect(await tryVersion(2, 8)).toMatchObject({ state: "works" });
});

test("Logins count from the version that adds them", () => {
  const code = unwrapOrFail(loadPackedApplication(pack(2, SECOND)), "invalid");
  const conflicts = [1, 2].map((application) => code.findRulesConflict?.({ rules: 7, application }));
  expect(conflicts).toEqual([undefined, REFUSAL]);
});
