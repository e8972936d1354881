/** Submits an approved proposal, waits until it takes effect, and prints the result. */
import { setTimeout as sleep } from "node:timers/promises";
import { CHANGE_REFUSALS, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { NEWCOMER_RULES } from "../../../chain/versions.ts";
import type { ProducerDifference } from "../../../chain/producers/producerDifference.ts";
import type { Producers } from "../../client/responseGuards.ts";
import { type CairnClient, ClientError, type Outcome, type PreparedTransaction } from "../../client/index.ts";
import type { Signer } from "../../directory/signing/signer.ts";
import type { NodeContext } from "../../governance/proposalSafetyChecks.ts";
import type { Migration } from "../../governance/safetyConcern.ts";
import { describeSkippedVersion } from "../../governance/buildProposal.ts";
import { encodeProposalPayload, type ProposalFile } from "../../governance/proposalFile.ts";
import { fetchProposals, findApprovedProposal } from "../../governance/publishedProposals.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";
import { newSigner } from "../../client/submit/signer.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { colourize, print, printError, printJson, printResult } from "../terminal.ts";
import type { CheckResultJson } from "./proposalChecks.ts";
import { formatPendingProducerChange } from "./producers.ts";
import { describeProposalState } from "./formatProposals.ts";
import { proposalsRoute, type ProposalView } from "../../api/proposals.ts";
import { callRoute } from "../../client/callRoute.ts";
import { withStallWarning } from "../operate/stallWarning.ts";

/** Timeout for a producer change to complete. It normally takes a few blocks, unless the chain is stalled. */
const ACTIVATION_TIMEOUT_MS = 60_000;
/** Time for which the command keeps retrying while the nodes are unavailable. */
const UNAVAILABLE_TIMEOUT_MS = 600_000;
const POLL_INTERVAL_MS = 100;
/** Timeout of one request. It exceeds the delay after which the command reports an unresponsive node. */
const REQUEST_TIMEOUT_MS = 5_000;

/** A proposal that has enough approvals, with the facts that the command prints about it. */
export interface ApprovedChange {
  readonly asked: NodeContext;
  readonly proposal: ProducerProposal;
  readonly told: CheckResultJson & { readonly difference: ProducerDifference };
  readonly json?: boolean | undefined;
}

/**
 * Submits a producer change, and waits until it takes effect.
 * @param author signs the transaction if the chain requires signatures
 */
export async function submitProducerChange(
  change: ApprovedChange,
  file: ProposalFile,
  author: Signer | undefined,
): Promise<ExitStatus> {
  const { client } = change.asked;
  const transaction = await prepareChangeTransaction(change.asked, encodeProposalPayload(file), author);
  const outcome = await withStallWarning(client, submitWithRetry(client, transaction));
  const receipt = outcome.status === "irreversible" ? outcome.receipt : undefined;
  const code = typeof receipt === "object" && !receipt.ok ? (receipt.code ?? "") : undefined;
  if (outcome.status === "irreversible" && code === undefined) return awaitChangeInForce(change, outcome);
  // The submission failed, so check whether the nodes have meanwhile submitted the same proposal after another
  // operator's approval.
  const faster = findApprovedProposal(await fetchProposals(client), file.proposal);
  if (faster !== undefined) return awaitSubmissionByNodes(change, faster);
  if (outcome.status !== "irreversible") {
    const why = "message" in outcome ? `: ${outcome.message} (${outcome.code})` : "";
    throw new Failure("refused", `the change was not made: transaction ${outcome.id} is ${outcome.status}${why}`);
  }
  const { id, height } = outcome;
  if (change.json) printJson({ status: "refused", id, height, code });
  const why = (CHANGE_REFUSALS as Readonly<Record<string, string>>)[code ?? ""] ?? code;
  throw new Failure("refused", `the change was not made: ${why} (${code}, block ${height})`);
}

/** Waits until the nodes have submitted an approved proposal and it has taken effect. */
export async function awaitSubmissionByNodes(change: ApprovedChange, approved: ProposalView): Promise<ExitStatus> {
  const { client } = change.asked;
  const view = await withStallWarning(client, awaitProposalAccepted(client, approved));
  const told = { ...change.told, proposal: view.id };
  if (view.state === "accepted") return awaitChangeInForce({ ...change, told }, view.transaction ?? {});
  if (change.json) printJson({ status: view.state, ...told });
  const what = `proposal ${shortenId(view.id)} ${describeProposalState(view)}`;
  if (view.state !== "approved") throw new Failure("refused", `the change was not made: ${what}`);
  throw new Failure("refused", `the change is not made yet: ${what}\nSee cairn status, and later cairn producers`);
}

async function awaitProposalAccepted(client: CairnClient, approved: ProposalView): Promise<ProposalView> {
  let view = approved;
  for (const until = Date.now() + ACTIVATION_TIMEOUT_MS; view.state === "approved" && Date.now() < until;) {
    await sleep(POLL_INTERVAL_MS);
    const listed = await callRoute(client, proposalsRoute, { timeoutMs: REQUEST_TIMEOUT_MS }).catch(
      ignoreUnavailableError,
    );
    view = listed?.proposals.find(({ id }) => id === approved.id) ?? view;
  }
  return view;
}

function ignoreUnavailableError(error: unknown): undefined {
  if (!isUnavailableError(error)) throw error;
  return undefined;
}

/**
 * Waits until an accepted producer change is in force. Its transaction's id and height are unknown if the node started
 * from a later snapshot.
 */
async function awaitChangeInForce(
  { asked: { client, now, status: before }, proposal, told, json }: ApprovedChange,
  { id, height }: { readonly id?: string; readonly height?: number },
): Promise<ExitStatus> {
  const { producers, applicationVersion = 0 } = proposal;
  const { difference } = told;
  const at = height === undefined ? "" : ` at block ${height}`;
  if (difference.cancelsWaiting === true && describeChangeEffects(difference, 0, false).length === 0) {
    const text = `the waiting change was cancelled${at}; irreversible`;
    return printResult({ json }, { status: "cancelled", id, height, ...told }, () => text);
  }
  const mayWait = now.versions.rules >= NEWCOMER_RULES;
  const waiting = mayWait ? await withStallWarning(client, awaitChangeStart(client, proposal)) : undefined;
  if (waiting !== undefined) {
    if (json) printJson({ status: "waiting", id, height, producers, awaited: waiting.awaited, ...told });
    const why = `proposed${at}; the change ${formatPendingProducerChange(waiting)}, and then begins automatically`;
    const remedy =
      "See cairn status on the new producers, or cancel the change: cairn producers propose DIR --cancel-waiting";
    throw new Failure("refused", `${why}\n${remedy}`);
  }
  if (!json) print(`proposed${at}, joint; irreversible`);
  const isActive = ({ config, activeFrom }: Producers): boolean =>
    height === undefined ? config !== proposal.base : activeFrom > height;
  // A migration's outcome is known only in the new producer set's first block, so wait for that block too.
  const migrates = applicationVersion > 0 || (proposal.code !== undefined && before.migration !== undefined);
  const below = migrates ? 0 : 1;
  const activeFrom = await withStallWarning(
    client,
    awaitNewProducerSetActive(client, isActive, below, difference.leaves),
  );
  if (activeFrom === "removed") {
    const text = "the change is in force: this node is removed, and the other nodes have disconnected it";
    return printResult({ json }, { status: "active", id, height, producers, ...told }, () => text);
  }
  const status = activeFrom === undefined ? "joint" : "active";
  const { skippedVersion = 0 } = applicationVersion > 0 ? await client.producers() : {};
  const isSkipped = skippedVersion >= applicationVersion && applicationVersion > 0;
  const skipped = isSkipped ? { skippedVersion } : {};
  const { migration } = migrates && !isSkipped ? await client.status() : {};
  if (json) printJson({ status, id, height, activeFrom, producers, ...skipped, migration, ...told });
  else if (activeFrom !== undefined)
    for (const line of describeChangeEffects(difference, activeFrom, isSkipped, migration)) print(line);
  else printError(colourize("yellow", "cairn: the change is not in force yet; see cairn producers"));
  if (isSkipped)
    throw new Failure(
      "refused",
      `the chain skips ${describeSkippedVersion(skippedVersion)}; the log of each node says where`,
    );
  if (migration?.phase === "failed")
    throw new Failure(
      "refused",
      `the migration has failed: ${toPrintable(migration.failure ?? "")}\nPropose corrected code`,
    );
  return activeFrom === undefined ? EXIT.no : EXIT.ok;
}

/**
 * Lists the effects of a change that is in force from block `from`.
 * @param isSkipped whether the chain skips the new version of the application
 */
function describeChangeEffects(
  difference: ProducerDifference,
  from: number,
  isSkipped: boolean,
  migration?: Migration,
): string[] {
  const { joins, leaves, newKeys, reordered, engine, rules, application, code } = difference;
  const { edited, governanceKeys, limits, caps, barred, unbarred } = difference;
  const hasNewTerms = edited.length > 0 || (governanceKeys ?? limits ?? caps ?? barred ?? unbarred) !== undefined;
  const isNewSet = joins.length + leaves.length + newKeys.length > 0 || (reordered ?? engine) !== undefined;
  const wanted = application?.to ?? migration?.version ?? 0;
  const serving = migration?.serving ?? wanted;
  return [
    isNewSet && `new set active from block ${from}${engine ? `, under ${engine.to}` : ""}`,
    rules && `version ${rules.to} of the rules is in force from block ${from}`,
    application &&
      !isSkipped &&
      serving === wanted &&
      `version ${application.to} of the application is in force from block ${from}`,
    code && `the application's code is ${code.to} from block ${from}`,
    serving < wanted && `version ${serving} of the application serves until version ${wanted} is built`,
    migration &&
      migration.phase !== "failed" &&
      "the migration runs in the background; cairn status shows its progress",
    difference.private && `the chain is ${difference.private.to ? "private" : "open"} from block ${from}`,
    hasNewTerms && `the new terms are in force from block ${from}`,
  ].filter((line) => typeof line === "string");
}

function joinProducerKeys(set: readonly { readonly key: string }[]): string {
  return set.map(({ key }) => key).join();
}

/**
 * Waits until an accepted producer change enters joint consensus. Throws a Failure (exit status 1) if another proposal
 * has replaced it.
 * @returns on timeout, the change that is still waiting for its new producers to catch up
 */
async function awaitChangeStart(client: CairnClient, proposal: ProducerProposal): Promise<Producers["waiting"]> {
  const began = Date.now();
  let waiting: Producers["waiting"];
  for (let isTold = false; Date.now() < began + ACTIVATION_TIMEOUT_MS; await sleep(POLL_INTERVAL_MS)) {
    const now = await client.producers({ timeoutMs: REQUEST_TIMEOUT_MS }).catch(ignoreUnavailableError);
    // Ignore a response from before the change: after a failover, it may come from a node that lags behind.
    if (now === undefined || now.changes <= proposal.changesBefore) continue;
    if (now.changes > proposal.changesBefore + 1) {
      if (now.config !== proposal.base && joinProducerKeys(now.producers) === joinProducerKeys(proposal.producers))
        return undefined;
      throw new Failure("refused", "the change was not made: another proposal replaced it while it waited");
    }
    ({ waiting } = now);
    if (waiting === undefined) break;
    if (isTold || Date.now() < began + REQUEST_TIMEOUT_MS) continue;
    isTold = true;
    printError(`cairn: the change ${formatPendingProducerChange(waiting)}`);
  }
  return waiting;
}

/** Resubmits the transaction while nodes are unavailable, until its outcome is known. */
async function submitWithRetry(client: CairnClient, transaction: PreparedTransaction): Promise<Outcome> {
  for (const until = Date.now() + UNAVAILABLE_TIMEOUT_MS; ;) {
    try {
      return await client.submit(transaction);
    } catch (error) {
      if (!isUnavailableError(error) || Date.now() >= until) throw error;
    }
  }
}

/** Whether the error means that no node was available, so that a retry may help. */
function isUnavailableError(error: unknown): boolean {
  if (!(error instanceof ClientError) || error.details.pending === true) return false;
  return error.code !== "REFUSED" && error.code !== "INVALID_ARGUMENT";
}

/**
 * Waits until the block that ends the joint consensus is irreversible. Returns the first height of the new set, or
 * undefined on timeout. The timeout is extended while no node answers, or a migration advances.
 * @param below 1: that block is enough; 0: the first block of the new set must be irreversible, too
 * @param leaving producers that the change removes. A private chain may disconnect them before they receive that block
 */
async function awaitNewProducerSetActive(
  client: CairnClient,
  isActive: (now: Producers) => boolean,
  below: 0 | 1,
  leaving: ProducerDifference["leaves"],
): Promise<number | "removed" | undefined> {
  let until = Date.now() + ACTIVATION_TIMEOUT_MS;
  let migrated = 0;
  for (let awaySince: number | undefined; Date.now() < until; await sleep(POLL_INTERVAL_MS)) {
    try {
      const now = await client.producers({ timeoutMs: REQUEST_TIMEOUT_MS });
      const { activeFrom } = now;
      if (awaySince !== undefined) until = Date.now() + ACTIVATION_TIMEOUT_MS;
      awaySince = undefined;
      const { irreversible, node, problems, migration } = await client.status({ timeoutMs: REQUEST_TIMEOUT_MS });
      if (migration?.phase === "blocking" && migration.entries !== migrated)
        [migrated, until] = [migration.entries, Date.now() + ACTIVATION_TIMEOUT_MS];
      if (isActive(now) && irreversible.height >= activeFrom - below) return activeFrom;
      // Peers refuse a removed producer's connections only once the change is irreversible, so being refused confirms
      // the removal.
      const isRefused = problems.some(({ code, facts }) => code === "LOCKED_OUT" && facts["reason"] === "notAdmitted");
      if (isRefused && leaving.some(({ key }) => key === node.key)) return "removed";
    } catch (error) {
      if (!isUnavailableError(error)) throw error;
      awaySince ??= Date.now();
      until = awaySince + UNAVAILABLE_TIMEOUT_MS;
    }
  }
  return undefined;
}

/** Builds the transaction of a producer change. It is signed only if the chain requires signatures. */
async function prepareChangeTransaction(
  { client, now }: NodeContext,
  payload: Uint8Array,
  author: Signer | undefined,
): Promise<PreparedTransaction> {
  // The approvals authorize the change, so any key can sign the transaction.
  const signer = now.limits.signaturesRequired ? (author ?? (await newSigner())) : undefined;
  return client.preparePayload(payload, { signer });
}
