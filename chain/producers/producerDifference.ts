/**
 * Computes what a producer change alters, as data and as text. The CLI, nodes and the web page all use it, for
 * proposals and for a chain's history.
 */
import type { ChainLimits } from "../genesis.ts";
import { describeCap } from "./usageCaps.ts";
import { type ClauseDifference, diffClauses } from "./clauseDifference.ts";
import { ENGINE_NAMES, type EngineName } from "./engineName.ts";
import type { ProducerEntry, ProducerProposal } from "./producerChange.ts";
import { type Terms, getTermsInForce } from "./chainTerms.ts";
import type { Versions } from "../versions.ts";

/** The settings that producers govern by proposals. */
export interface GovernedSettings {
  readonly producers: readonly ProducerEntry[];
  readonly engine: EngineName;
  readonly versions: Versions;
  readonly terms: Terms;
  /** The limits in force; absent if the caller does not know them. */
  readonly limits?: ChainLimits | undefined;
}

/** Number of producers that may fail while the chain still commits blocks. */
export interface FaultTolerance {
  readonly crashed: number;
  /** Number of producers that may be Byzantine. They count towards `crashed`, and are not additional to it. */
  readonly lying: number;
}

interface ValueChange<T> {
  readonly from: T;
  readonly to: T;
}

/** The changes that a proposal makes. Unchanged fields are absent. Producers are identified by key, and not by name. */
export interface ProducerDifference extends ClauseDifference {
  readonly joins: readonly ProducerEntry[];
  readonly leaves: readonly ProducerEntry[];
  /** Key rotations: one key leaves, and another joins under the same name. */
  readonly newKeys: readonly ValueChange<ProducerEntry>[];
  /** Producers that keep their key, and get another name or address. */
  readonly edited: readonly ValueChange<ProducerEntry>[];
  /** Names that several producers of the new set have. */
  readonly sharedNames: readonly string[];
  /** True if the remaining producers change their order, which determines the leader rotation. */
  readonly reordered?: boolean;
  readonly engine?: ValueChange<EngineName>;
  readonly rules?: ValueChange<number>;
  readonly application?: ValueChange<number>;
  readonly code?: ValueChange<string | null>;
  readonly private?: ValueChange<boolean>;
  readonly tolerates: ValueChange<FaultTolerance & { readonly producers: number }>;
  /** True if the change may begin before all new producers have confirmed it. */
  readonly force?: boolean;
  /** True if the proposal cancels a pending change whose new producers have not all confirmed it. */
  readonly cancelsWaiting?: boolean;
}

export function computeFaultTolerance(producers: number, engine: EngineName): FaultTolerance {
  const crashed = Math.floor((producers - 1) / (engine === "bft" ? 3 : 2));
  return { crashed, lying: engine === "bft" ? crashed : 0 };
}

export function diffGovernedSettings(before: GovernedSettings, after: GovernedSettings): ProducerDifference {
  const withKey = ({ producers }: GovernedSettings, key: string): ProducerEntry | undefined =>
    producers.find((each) => each.key === key);
  const leaves = before.producers.filter(({ key }) => withKey(after, key) === undefined);
  const staying = before.producers.filter(({ key }) => withKey(after, key) !== undefined);
  const joins: ProducerEntry[] = [];
  const newKeys: ValueChange<ProducerEntry>[] = [];
  const edited: ValueChange<ProducerEntry>[] = [];
  for (const to of after.producers) {
    const from = withKey(before, to.key);
    const namesake = leaves.findIndex(({ name }) => name !== "" && name === to.name);
    if (from !== undefined) {
      if (from.name !== to.name || from.address !== to.address) edited.push({ from, to });
    } else if (namesake < 0) joins.push(to);
    else newKeys.push({ from: leaves.splice(namesake, 1)[0] as ProducerEntry, to });
  }
  const names = after.producers.map(({ name }) => name);
  const order = after.producers.filter(({ key }) => withKey(before, key) !== undefined);
  const engine = toValueChange(before.engine, after.engine);
  const rules = toValueChange(before.versions.rules, after.versions.rules);
  const application = toValueChange(before.versions.application, after.versions.application);
  const code = toValueChange(before.terms.code ?? null, after.terms.code ?? null);
  const isPrivate = toValueChange(before.terms.private === true, after.terms.private === true);
  return {
    joins,
    leaves,
    newKeys,
    edited,
    sharedNames: [...new Set(names.filter((name, index) => name !== "" && names.indexOf(name) < index))],
    ...(order.some(({ key }, index) => key !== staying[index]?.key) && { reordered: true }),
    ...(engine && { engine }),
    ...(rules && { rules }),
    ...(application && { application }),
    ...(code && { code }),
    ...(isPrivate && { private: isPrivate }),
    ...diffClauses(before, after, newKeys),
    tolerates: { from: computeSetFaultTolerance(before), to: computeSetFaultTolerance(after) },
  };
}

/**
 * Computes the changes that a proposal makes.
 * @param before the current settings, from a trusted source
 * @param isWaiting whether an accepted change is still waiting for its new producers to confirm
 */
export function diffProposal(
  before: GovernedSettings,
  proposal: ProducerProposal,
  isWaiting = false,
): ProducerDifference {
  const { producers, rulesVersion: rules = before.versions.rules } = proposal;
  const { applicationVersion: application = before.versions.application } = proposal;
  const engine = ENGINE_NAMES[proposal.engine ?? -1] ?? before.engine;
  const after = { producers, engine, versions: { rules, application }, terms: getTermsInForce(proposal, before.terms) };
  return {
    ...diffGovernedSettings(before, after),
    ...(proposal.force === true && { force: true }),
    ...(isWaiting && { cancelsWaiting: true }),
  };
}

function toValueChange<T>(from: T, to: T): ValueChange<T> | undefined {
  return from === to ? undefined : { from, to };
}

function computeSetFaultTolerance({ producers, engine }: GovernedSettings): ProducerDifference["tolerates"]["to"] {
  return { producers: producers.length, ...computeFaultTolerance(producers.length, engine) };
}

/** A difference as lines, each with a label. New keys and code are written in full, so that people can compare them. */
export function formatDifferenceLines(difference: ProducerDifference): [label: string, text: string][] {
  const { joins, leaves, newKeys, edited, sharedNames, engine, rules, application, code, tolerates } = difference;
  const lines: [string, string][] = [];
  for (const each of leaves) lines.push(["leaves", formatProducer(each)]);
  for (const { key, name, address } of joins)
    lines.push(["joins", `${quoteIfUnusual(name)} at ${quoteIfUnusual(address)}, with the key ${key}`]);
  for (const { from, to } of newKeys) {
    lines.push(["new key", `${formatProducer(from)} leaves, and another key takes its name: ${to.key}`]);
    if (from.address !== to.address) lines.push(["address", formatAddressChange(from, to)]);
  }
  for (const { from, to } of edited) {
    if (from.name !== to.name) lines.push(["name", `${formatProducer(from)} is renamed to ${quoteIfUnusual(to.name)}`]);
    if (from.address !== to.address) lines.push(["address", formatAddressChange(from, to)]);
  }
  for (const name of sharedNames) lines.push(["warning", `several keys have the name ${quoteIfUnusual(name)}`]);
  if (difference.reordered === true) lines.push(["order", "the producers lead in another order"]);
  if (engine) lines.push(["engine", `${engine.from} -> ${engine.to}`]);
  if (rules) lines.push(["rules", `version ${rules.from} -> ${rules.to}`]);
  if (application) lines.push(["application", `version ${application.from} -> ${application.to}`]);
  if (code) lines.push(["code", `${code.from ?? "not named"} -> ${code.to ?? "not named"}`]);
  if (difference.private) lines.push(["access", difference.private.to ? TO_PRIVATE_NOTE : TO_OPEN_NOTE]);
  for (const { producer, from, to } of difference.governanceKeys ?? [])
    lines.push(["governance key", `${formatProducer(producer)}: ${from ?? "none"} -> ${to ?? NO_GOVERNANCE_KEY}`]);
  for (const { name, from, to } of difference.limits ?? []) {
    lines.push(["limit", `${quoteIfUnusual(name)}: ${formatLimit(from)} -> ${formatLimit(to)}`]);
    if (name === "expiryAheadMs" && Number(to) > Number(from)) lines.push(["warning", LONGER_WINDOW_NOTE]);
  }
  for (const { producer, from, to } of difference.caps ?? []) {
    const reset = from && to && from.account !== to.account ? ", and its use so far is forgotten" : "";
    lines.push(["cap", `${formatProducer(producer)}: ${describeCap(from)} -> ${describeCap(to)}${reset}`]);
  }
  for (const key of difference.barred ?? [])
    lines.push(["barred", `${quoteIfUnusual(key)} gets no links, whoever admits it`]);
  for (const key of difference.unbarred ?? [])
    lines.push(["unbarred", `${quoteIfUnusual(key)} gets links again while a producer admits it`]);
  if (difference.force === true) lines.push(["forced", "the change begins before all new producers can vote"]);
  if (difference.cancelsWaiting === true) lines.push(["cancels", "the change that waits for its new producers"]);
  const [from, to] = [formatFaultTolerance(tolerates.from), formatFaultTolerance(tolerates.to)];
  lines.push(["tolerates", from === to ? `${to}, as before` : `${from} -> ${to}`]);
  return lines;
}

const NO_GOVERNANCE_KEY = "none, so its node key decides";
const LONGER_WINDOW_NOTE =
  "the chain takes only duplicateWindowCount transactions within this time, even if it is lowered again";
const TO_PRIVATE_NOTE = "open -> private: only admitted nodes get links";
const TO_OPEN_NOTE = "private -> open: anybody who reaches a node's peer port can read and write";

/** Maximum number of changes in a one-line summary. */
const SUMMARY_CHANGES_MAX = 6;

/** A difference in one short line: "node2 leaves, rules 5". */
export function summarizeDifference(difference: ProducerDifference): string {
  const { joins, leaves, newKeys, edited, engine, rules, application, code } = difference;
  const parts = [
    ...leaves.map((each) => `${formatShortName(each)} leaves`),
    ...joins.map((each) => `${formatShortName(each)} joins`),
    ...newKeys.map(({ from }) => `another key for ${formatShortName(from)}`),
    ...(engine ? [`engine ${engine.to}`] : []),
    ...(rules ? [`rules version ${rules.to}`] : []),
    ...(application ? [`application version ${application.to}`] : []),
    ...(code ? [`code ${code.to?.slice(0, 12) ?? "not named"}`] : []),
    ...(difference.private ? [difference.private.to ? "private chain" : "open chain"] : []),
    ...(difference.governanceKeys ?? []).map(({ producer }) => `governance key of ${formatShortName(producer)}`),
    ...(difference.limits ?? []).map(({ name, to }) => `${quoteIfUnusual(name)} ${formatLimit(to)}`),
    ...(difference.caps ?? []).map(({ producer }) => `cap of ${formatShortName(producer)}`),
    ...(difference.barred ?? []).map((key) => `${quoteIfUnusual(key.slice(0, 12))} is barred`),
    ...(difference.unbarred ?? []).map((key) => `${quoteIfUnusual(key.slice(0, 12))} is unbarred`),
    ...edited.map(({ from }) => `another name or address for ${formatShortName(from)}`),
    ...(difference.reordered === true ? ["another order"] : []),
    ...(difference.cancelsWaiting === true ? ["the waiting change is cancelled"] : []),
  ];
  const more = parts.length > SUMMARY_CHANGES_MAX ? [`and ${parts.length - SUMMARY_CHANGES_MAX} more`] : [];
  return [...parts.slice(0, SUMMARY_CHANGES_MAX), ...more].join(", ");
}

type NamedProducer = Pick<ProducerEntry, "key" | "name">;

/** A producer's name, or the beginning of its key if it has no name. */
export function formatShortName({ key, name }: NamedProducer): string {
  return name === "" ? key.slice(0, 12) : quoteIfUnusual(name);
}

export function formatProducer({ key, name }: NamedProducer): string {
  return `${quoteIfUnusual(name)} (${key.slice(0, 12)})`;
}

/** Quotes user text with unusual characters, so that it cannot be mistaken for the surrounding output. */
function quoteIfUnusual(text: string): string {
  return text === "" ? "-" : /^[\w.:/[\]-]+$/.test(text) ? text : JSON.stringify(text);
}

function formatLimit(value: string | null): string {
  return value === null ? "as in the genesis" : quoteIfUnusual(value);
}

function formatAddressChange(from: ProducerEntry, to: ProducerEntry): string {
  return `${formatProducer(to)}: ${quoteIfUnusual(from.address)} -> ${quoteIfUnusual(to.address)}`;
}

function formatFaultTolerance({ producers, crashed, lying }: ProducerDifference["tolerates"]["to"]): string {
  const kind = lying > 0 ? "Byzantine failure" : "crash";
  const count = crashed === 0 ? "no failure" : `${crashed} ${kind}${crashed === 1 ? "" : lying > 0 ? "s" : "es"}`;
  return `${count} among ${producers} ${producers === 1 ? "producer" : "producers"}`;
}
