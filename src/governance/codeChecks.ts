/** Checks that enough producers can run the code that a proposal references. */
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import { computeQuorumSize } from "../../chain/producers/producerSets.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { ISOLATION_RULES } from "../../chain/versions.ts";
import type { Producers } from "../client/responseGuards.ts";
import { type CairnClient, ClientError } from "../client/index.ts";
import { nodesRoute } from "../api/node.ts";
import { codeRoute } from "../api/upgrade.ts";
import { callRoute } from "../client/callRoute.ts";
import { findCode } from "../directory/codeFiles.ts";
import { getRulesNeeded } from "../runtime/loading/packedFile.ts";
import type { Concern } from "./safetyConcern.ts";
import { pollForCode } from "./pollForCode.ts";

/** A producer that is about to sign a proposal, and thereby consents to running the proposal's code. */
export interface SigningProducer {
  readonly dir: string;
  /** Public key of the signer's node; undefined if the directory has no node key. */
  readonly key: string | undefined;
}

interface CodeCheckContext {
  readonly client: CairnClient;
  /** Engine of the proposed set. */
  readonly engine: EngineName;
  readonly now: Producers;
}

export async function* findCodeConcerns(
  { code, producers, rulesVersion }: ProducerProposal,
  signers: readonly SigningProducer[],
  { client, engine, now }: CodeCheckContext,
): AsyncGenerator<Concern> {
  if (code === undefined) return;
  const [file] = signers.flatMap(({ dir }) => findCode(dir, code) ?? []);
  const { application: inForce, rules } = now.versions;
  if (file !== undefined && file.version < inForce) yield { code: "CODE_OUTDATED", version: file.version, inForce };
  const proposedRules = rulesVersion ?? rules;
  if (file !== undefined && proposedRules < getRulesNeeded(file))
    yield { code: "CODE_NEEDS_RULES", rules: proposedRules, needed: getRulesNeeded(file) };
  const mayIsolate = proposedRules >= ISOLATION_RULES;
  // Nodes fetch code only from other nodes. If no signer's directory has a node, the queried node must have the file.
  if (
    signers.length > 0 &&
    signers.every(({ key }) => key === undefined) &&
    !(await pollForCode(() => fetchCodeInfo(client, code)))
  )
    yield { code: "CODE_NOT_AT_NODE" };
  // Sandboxed code needs no further checks, because every node fetches and runs it without its operator's consent.
  if (file?.isIsolated ?? (mayIsolate && (await fetchCodeInfo(client, code))?.isolated === true)) return;
  const { nodes } = await callRoute(client, nodesRoute, {});
  const consenting = new Set([
    ...signers.map(({ key }) => key),
    ...nodes.flatMap(({ key, application }) => (application?.installed.includes(code) === true ? key : [])),
  ]);
  const lacking = producers.filter(({ key }) => !consenting.has(key));
  if (lacking.length === 0) return;
  yield { code: "CODE_NOT_INSTALLED", producers: lacking };
  const needed = computeQuorumSize(engine, makeConfiguration(producers.map(({ key }) => key)));
  const have = producers.length - lacking.length;
  // Count each missing approval as one more producer with the code, because approving installs the code.
  const coming = Math.max(0, now.approval.needed - now.producers.filter(({ key }) => consenting.has(key)).length);
  if (have + coming < needed) yield { code: "CODE_LACKS_QUORUM", needed, have };
}

/** Fetches a node's information about a code file; undefined if the node lacks the file or does not answer. */
async function fetchCodeInfo(
  client: CairnClient,
  hash: string,
): Promise<{ readonly isolated?: boolean | undefined } | undefined> {
  try {
    return await callRoute(client, codeRoute, { params: { hash } });
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}
