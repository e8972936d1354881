import { describe, expect, it } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import type { HeaderRuleContext } from "../../../../chain/headerRules.ts";
import { makeSingleSet } from "../../../../chain/producers/producerSets.ts";
import type { EngineAdapter } from "../../../../consensus/engines/engineAdapters.ts";
import { err, ok } from "../../../../base/result.ts";
import { DeferredCertificateChecks } from "../../../../consensus/sync/stream/deferredCertificateChecks.ts";
import { KEYS, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const { block } = naiveChild(genesis, root);
const sets = makeSingleSet(genesis.configuration);
const chain: HeaderRuleContext = { getAncestorId: () => undefined, findProducerSets: () => undefined };
const CLAIMS = ["one", "another"].map((key) => ({ key, digest: new Uint8Array(32), signature: new Uint8Array(64) }));

/** @param forged keys whose signatures are not valid */
function judge(early: Block | undefined, forged: readonly string[], isKnown = true): string {
  const kit = {
    headerRule: () => undefined,
    listAttachmentSignatures: () => (isKnown ? ok(CLAIMS) : err({ code: "PRODUCERS_UNKNOWN", detail: "" })),
  } as unknown as EngineAdapter;
  const late = new DeferredCertificateChecks(
    () => kit,
    ({ key }) => !forged.includes(key),
  );
  if (early !== undefined) late.markUnchecked(early);
  return late.headerRule(block, { block: root.block, setsAfter: sets }, chain)?.code ?? "fine";
}

describe("Attachments of blocks that came before their signers were known", () => {
  it("An attachment with one invalid signature makes its block invalid", () => {
    expect(judge(block, [])).toBe("fine");
    for (const key of ["one", "another"]) expect(judge(block, [key])).toBe("ATTACHMENT_INVALID");
    expect(judge(block, [KEYS[0] as string], false)).toBe("ATTACHMENT_INVALID");
  });

  it("Attachments that were checked on arrival are not checked again", () => {
    expect(judge(undefined, ["one"])).toBe("fine");
  });
});
