/**
 * Runs the safety checks of a proposal, and prints their warnings. A failed check ends the command, unless `--force`
 * overrides it.
 */
import type { EngineName } from "../../../chain/genesis.ts";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { Producers } from "../../client/answers.ts";
import { type Asked, concernsOf } from "../../governance/checks.ts";
import type { CodeChange } from "../../governance/codeChange.ts";
import { closingConcerns } from "../../governance/closing.ts";
import { type Concern, type CutOff, forbids, type Tried } from "../../governance/concern.ts";
import { type EngineFacts, factsOf } from "../../governance/engine.ts";
import { checkedSet } from "../../governance/setInForce.ts";
import { genesisFor, nodeKeyIn } from "../../governance/signer.ts";
import { type NamedClient, trialConcerns } from "../../governance/trials.ts";
import { type ClientFlags, clientOf, selectNode, urlsOf } from "../client.ts";
import { CliError, EXIT } from "../error.ts";
import { colour, print, printError, printJson } from "../terminal.ts";
import { type ConcernWords, type Subject, wordsFor } from "./concernWords.ts";
import { connectToOwnNode, findProxy } from "./ownNode.ts";

/** Facts about a proposal, as fields of the printed JSON. */
export interface Told extends EngineFacts {
  readonly codeChange?: CodeChange;
  readonly trials?: readonly Tried[];
  /** Nodes that lose their links, if the proposal closes the chain. */
  readonly cutOff?: readonly CutOff[];
}

export interface CheckFlags extends ClientFlags {
  readonly force?: boolean;
  readonly engine?: EngineName;
}

/** @param dir a directory whose genesis checks the answer; needed before anything is signed */
export async function ask(flags: ClientFlags, dir: string | undefined): Promise<Asked> {
  const client = clientOf(flags);
  const [status, now] = [await client.status(), await client.producers()];
  return { client, status, now: dir === undefined ? now : checkedSet(now, genesisFor(dir, status.chainId)) };
}

/** Throws CliError 1 if the proposal would harm the chain. @param dirs directories whose keys sign */
export function checkProposal(
  proposal: ProducerProposal,
  asked: Asked,
  dirs: readonly string[],
  flags: CheckFlags,
): Promise<Told> {
  const nodes = nodesOf(flags);
  const triers = [...nodes, ...dirs.flatMap((dir) => nodeIn(dir, flags))];
  const signers = dirs.map((dir) => ({ dir, key: nodeKeyIn(dir) }));
  const { engine, force } = flags;
  return heed(
    concernsOf(proposal, asked, { nodes, triers, signers, engine, force, proxy: findProxy(dirs) }),
    proposal,
    flags,
  );
}

/** Throws CliError 1 if an upgrade fails its trial at the node of a directory. */
export function tryUpgrade(proposal: ProducerProposal, dir: string, flags: CheckFlags): Promise<Told> {
  return heed(trialConcerns(proposal, nodeIn(dir, flags)), proposal, flags);
}

/** Throws CliError 1 if the rules of the chain do not know private chains. */
export async function requireClosable(now: Producers, flags: CheckFlags): Promise<void> {
  const clients = nodesOf(flags).map(({ client }) => client);
  await heed(closingConcerns(now, clients), now, flags);
}

/** Creates a client for each `--url`. */
function nodesOf(flags: ClientFlags): NamedClient[] {
  return urlsOf(flags).map((url) => ({ name: url, client: clientOf(selectNode(flags, url)) }));
}

/** Creates a client for the node of a directory. The list is empty if its settings cannot be read. */
function nodeIn(dir: string, flags: ClientFlags): NamedClient[] {
  const client = connectToOwnNode(dir, flags);
  return client === undefined ? [] : [{ name: dir, client }];
}

async function heed(
  concerns: AsyncIterable<Concern>,
  proposal: Subject,
  { force = false, json = false }: CheckFlags,
): Promise<Told> {
  let told: Told = {};
  for await (const concern of concerns) {
    const words = wordsFor(concern, proposal);
    if (forbids(concern, force)) refuse(words, json);
    if (words.note !== undefined) printError(words.note);
    for (const warning of words.warnings ?? []) printError(colour("yellow", warning));
    if (words.report !== undefined && !json) print(words.report);
    told = { ...told, ...fieldsOf(concern) };
  }
  return told;
}

function refuse({ refusal = "", refusedJson }: ConcernWords, json: boolean): never {
  if (json && refusedJson !== undefined) printJson(refusedJson);
  throw new CliError(EXIT.no, refusal);
}

function fieldsOf(concern: Concern): Told {
  if (concern.code === "TOLERANCE") return factsOf(concern.producers, concern.engine);
  if (concern.code === "TRIED") return { trials: concern.trials };
  return concern.code === "CUT_OFF" ? { cutOff: concern.nodes } : {};
}
