/** Generates correctly signed blocks with extreme (boundary) values in the header or body. */
import { billMessage } from "../../../chain/block/usageBill.ts";
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import { VIEW_MAX } from "../../../chain/constants.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { configurationMessage, toConfiguration } from "../../../chain/producers/configuration.ts";
import { makeJointSets } from "../../../chain/producers/producerSets.ts";
import { entryMessage } from "../../../consensus/bft/certificates.ts";
import { type ParentBlock, type BlockContent, forgeBlock } from "../byzantine/forgery.ts";
import { drawExtremeMessage, drawBoundaryInteger } from "./fields.ts";
import { drawCertificate, type MemberSource } from "./chainFieldSource.ts";
import { drawTransaction } from "./transactions.ts";

/** Offset from the true time beyond which a block gets no votes, whatever the chain's clock tolerance, ms. */
const UNTIMELY_MS = 120_000;

/**
 * Generates a branch to replace a block: one block with boundary values, and ordinary descendants of that block.
 * @param mayCommit if false, a block whose timestamp could get votes receives a wrong state hash, so that it cannot
 * commit
 */
export function drawExtremeBranch(source: MemberSource, replaced: BlockNode, mayCommit = true): ParentBlock["block"][] {
  const { random, toolkit } = source;
  const { view, time, irreversibleHeight, configuration } = replaced.block.header;
  const { entry, proof } = replaced.block;
  const parent = replaced.parent ?? replaced;
  const plausible = { view, time, irreversibleHeight, configuration };
  const attached = { ...(entry && { entry }), ...(proof && { proof }) };
  const isBodyExtreme = random.chance(0.4);
  const { header } = forgeBlock(toolkit, parent, plausible, attached).block;
  const drawn = isBodyExtreme && random.chance(0.7) ? plausible : drawExtremeHeaderFields(source, header);
  const isSpoiled = !mayCommit && Math.abs(drawn.time - time) < UNTIMELY_MS;
  const fields = { ...drawn, ...(isSpoiled && { stateHash: toolkit.chainId }) };
  let top = forgeBlock(toolkit, parent, fields, {
    ...attached,
    ...(isBodyExtreme && drawExtremeBlockContent(source, fields.time)),
  });
  const blocks = [top.block];
  const { nextConfiguration } = top.block;
  const sets = nextConfiguration && makeJointSets(replaced.sets.current, nextConfiguration, header.height);
  for (let left = random.pick([0, 4, 4]); left > 0 && canHaveChild(top.block.header); left--) {
    top = forgeBlock(toolkit, top, sets && { configuration: sets.hash });
    blocks.push(top.block);
  }
  return blocks;
}

/**
 * Returns header fields with boundary values. Half the time only `time` changes, because the parent determines most
 * other fields.
 */
function drawExtremeHeaderFields(source: MemberSource, header: Header): Omit<Header, "transactionRoot"> {
  const drawn = source.random.chance(0.5)
    ? { ...header, time: drawBoundaryInteger(source, header.time) }
    : drawExtremeMessage(source, headerMessage, header);
  // Omit the header's hashes of the body, because a block whose hashes do not match its body fails to decode.
  const {
    transactionRoot: _,
    nextConfiguration: __,
    entryHash: ___,
    proofHash: ____,
    billHash: _____,
    ...free
  } = drawn;
  return { ...free, view: Math.min(free.view, VIEW_MAX) };
}

function drawExtremeBlockContent(source: MemberSource, time: number): BlockContent {
  const { random } = source;
  const draw = random.pick<() => BlockContent>([
    () => ({ transactions: Array.from({ length: random.pick([1, 3]) }, () => drawTransaction(source, time)) }),
    () => ({ entry: entryMessage.encode(drawExtremeMessage(source, entryMessage)) }),
    () => ({ bill: billMessage.encode(drawExtremeMessage(source, billMessage)) }),
    () => ({ proof: drawCertificate(source) }),
    () => {
      const nextConfiguration = toConfiguration(drawExtremeMessage(source, configurationMessage));
      return { ...(nextConfiguration && { nextConfiguration }) };
    },
  ]);
  return draw();
}

function canHaveChild({ height, time }: Header): boolean {
  return Math.max(height, time) < Number.MAX_SAFE_INTEGER;
}
