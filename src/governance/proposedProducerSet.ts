/** The set of producers that results from additions, removals and replacements. */
import { existsSync } from "node:fs";
import { isPrintable } from "../../base/printable.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { isAddress } from "../../net/link/address.ts";
import { readMemberProducerEntry } from "../directory/memberFile.ts";
import { findAddressFault } from "../directory/publicAddress.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { normalizeHex } from "../system/displayText.ts";
import { isLiteralKey, isPublicKey, NOT_PUBLIC_KEY_MESSAGE } from "../directory/signing/publicKey.ts";

export interface SetChanges {
  /** Producers to add, each as a member file, `KEY`, `KEY,NAME` or `KEY,NAME,ADDRESS`. */
  readonly add?: readonly string[];
  /** Producers to remove, each as a name, a key or a key prefix. */
  readonly remove?: readonly string[];
  /** Producers to replace, each as `OLD=NEW`, with OLD as in `remove` and NEW as in `add`. */
  readonly replace?: readonly string[];
  /** New names, each as `PRODUCER=NAME`. */
  readonly rename?: readonly string[];
  /** New addresses, each as `PRODUCER=ADDRESS`. */
  readonly move?: readonly string[];
}

export interface ProposedEntry extends ProducerEntry {
  /** The governance key from the producer's member file. */
  readonly governanceKey?: string | undefined;
  /** The producer that this entry replaces. */
  readonly replaces?: ProducerEntry;
}

/** Splits the value of a flag at its first `=`. Throws a Failure. @param form what the value must look like */
export function parseAssignment(text: string, flag: string, form: string): [name: string, value: string] {
  const at = text.indexOf("=");
  if (at < 1) throw new Failure("invalid", `${flag} ${text}: must be ${form}`);
  return [text.slice(0, at), text.slice(at + 1)];
}

/** Applies the requested changes to the current producer set. Throws a Failure. */
export function buildProposedProducerSet(current: readonly ProducerEntry[], changes: SetChanges): ProposedEntry[] {
  let set: ProposedEntry[] = [...current];
  const edits = [
    [
      "--replace",
      "OLD=NEW",
      changes.replace,
      (old, text) => ({ ...readProducerEntry(text, "--replace"), replaces: old }),
    ],
    [
      "--rename",
      "PRODUCER=NAME",
      changes.rename,
      (old, name) => validateProducerEntry({ ...old, name }, name, "--rename"),
    ],
    [
      "--move",
      "PRODUCER=ADDRESS",
      changes.move,
      (old, address) => validateProducerEntry({ ...old, address }, address, "--move"),
    ],
  ] as const satisfies readonly (readonly [
    string,
    string,
    unknown,
    (old: ProposedEntry, text: string) => ProposedEntry,
  ])[];
  for (const [flag, form, given = [], edited] of edits) {
    for (const text of given) {
      const [producer, value] = parseAssignment(text, flag, form);
      const old = resolveProducer(set, producer, flag);
      set = set.map((each) => (each === old ? edited(each, value) : each));
    }
  }
  for (const text of changes.remove ?? []) {
    const old = resolveProducer(set, text, "--remove");
    set = set.filter((each) => each.key !== old.key);
  }
  for (const text of changes.add ?? []) set.push(readProducerEntry(text, "--add"));
  const doubled = set.find(({ key }, index) => set.findIndex((each) => each.key === key) < index);
  if (doubled !== undefined) throw new Failure("invalid", `${doubled.key} would be a producer twice`);
  if (set.length === 0) throw new Failure("invalid", "no producer would be left");
  if (set.length > PRODUCERS_MAX) throw new Failure("invalid", `at most ${PRODUCERS_MAX} producers`);
  // Skip the address check for a new key that reuses the address of the key that it replaces.
  const freed = current.filter((entry) => !set.includes(entry)).map(({ address }) => address);
  const isKept = ({ address }: ProducerEntry): boolean =>
    freed.includes(address) && set.filter((each) => each.address === address).length === 1;
  const fault = findAddressFault(set, (entry) => !current.includes(entry) && !isKept(entry));
  if (fault !== undefined) throw new Failure("invalid", fault);
  return set;
}

/** Reads a producer entry from a member file, or from `KEY`, `KEY,NAME` or `KEY,NAME,ADDRESS`. Throws a Failure. */
export function readProducerEntry(text: string, flag: string): ProposedEntry {
  const isFile = !/^[0-9a-f]{64}(?:,|$)/i.test(text) && (text.endsWith(".json") || existsSync(text));
  if (!isFile) return parseProducerEntry(text, flag);
  const { key, name, address, governanceKey } = unwrapOrFail(readMemberProducerEntry(text), "invalid");
  return validateProducerEntry(
    { key, name, address, ...(governanceKey !== undefined && { governanceKey }) },
    text,
    flag,
  );
}

function parseProducerEntry(text: string, flag: string): ProducerEntry {
  const [given = "", name = "", ...rest] = text.split(",");
  return validateProducerEntry({ key: normalizeHex(given), name, address: rest.join(",") }, text, flag);
}

function validateProducerEntry(entry: ProposedEntry, text: string, flag: string): ProposedEntry {
  const { key, name, address } = entry;
  const refuse = (what: string, why: string): never => {
    throw new Failure("invalid", `${flag} ${what}: ${why}`);
  };
  if (isLiteralKey(key) && !isPublicKey(key)) refuse(`${key.slice(0, 4)}...`, `this ${NOT_PUBLIC_KEY_MESSAGE}`);
  if (!isPublicKey(key)) refuse(key, "a producer's key is 64 hex digits; cairn keys show DIR prints it");
  if (Buffer.byteLength(name) > 64 || !isPrintable(name)) refuse(text, "a name is printable text of at most 64 bytes");
  if (address !== "" && (Buffer.byteLength(address) > 256 || !isAddress(address)))
    refuse(text, "an address is HOST:PORT, [IPV6]:PORT or a multiaddr such as /ip4/10.0.0.1/tcp/26600");
  return entry;
}

/** Finds a producer by its name, key or key prefix. Throws a Failure unless exactly one matches. */
export function resolveProducer(set: readonly ProducerEntry[], text: string, flag: string): ProducerEntry {
  const digits = normalizeHex(text);
  const byKey = /^[0-9a-f]{8,64}$/.test(digits) ? set.filter(({ key }) => key.startsWith(digits)) : [];
  const found = byKey.length > 0 ? byKey : set.filter(({ name }) => name === text);
  if (found.length === 1) return found[0] as ProducerEntry;
  const why = found.length === 0 ? "is not a producer" : "matches several producers; give more digits of its key";
  throw new Failure("invalid", `${flag} ${text}: ${why}. The set: ${formatProducerList(set)}`);
}

export function formatProducerList(set: readonly ProducerEntry[]): string {
  return set.map(({ key, name }) => `${name || "-"} (${key.slice(0, 8)})`).join(", ");
}
