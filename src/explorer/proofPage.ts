/** The page that checks a proof with nothing but the genesis: without a node, a network, or Web Cryptography. */
import { indentJson } from "../../base/indentedJson.ts";
import { provenOrNot } from "../client/light/authorName.ts";
import { fileText } from "../../base/fileText.ts";
import { trustedGenesis } from "../client/light/trustedGenesis.ts";
import {
  hasOneKey,
  keyText,
  rangeText,
  readableEntry,
  readableKey,
  textOf,
  writtenIn,
} from "../client/light/readableState.ts";
import { checkSaved, isChanges, type SavedVerdict } from "../client/light/savedProof.ts";
import { STATE_PROOF_BYTES } from "../client/request/answerLimits.ts";
import { headersIn } from "../client/light/evidence.ts";
import {
  type Child,
  countText,
  definitionList,
  details,
  element,
  fullTime,
  nameText,
  pageElement,
  rememberGenesis,
  row,
  table,
  userText,
} from "./dom.ts";
import { hadEffect } from "../client/shape.ts";
import { evidencePiece } from "./evidence.ts";
import { eventLines, headline, operationLines } from "./operations.ts";
import { provenContent, provenReceipt } from "../client/light/provenJson.ts";
import { parseJsonText, RepeatedName } from "../../base/jsonText.ts";

interface File {
  readonly name: string;
  readonly json: unknown;
}
interface GenesisJson {
  readonly name?: unknown;
  readonly application?: { readonly name?: string };
  readonly continues?: { readonly applicationHeight: number };
  readonly producers: readonly { readonly key: string; readonly name?: unknown }[];
}

let genesis: File | undefined;
let proof: File | undefined;
/** Changes of the producers, which older files with proofs lack. */
let changes: File | undefined;

async function take(files: Iterable<Blob & { readonly name: string }>): Promise<void> {
  const wrong: string[] = [];
  for (const file of files) {
    if (file.size > STATE_PROOF_BYTES) wrong.push(`${file.name} is too large to be a proof or a genesis.`);
    else
      try {
        const json = parseJsonText(fileText(new Uint8Array(await file.arrayBuffer())) ?? "");
        const given = { name: file.name, json };
        if (isGenesis(json)) genesis = given;
        else if (isChanges(json)) changes = given;
        else proof = given;
      } catch (error) {
        const why = error instanceof RepeatedName ? error.message : "is not JSON: neither a proof nor a genesis";
        wrong.push(`${file.name} ${why}.`);
      }
  }
  await show(wrong);
}

function isGenesis(json: unknown): boolean {
  return typeof json === "object" && json !== null && "engine" in json && "producers" in json;
}

async function show(wrong: readonly string[]): Promise<void> {
  const missing = element("span", "faint", "not chosen yet");
  pageElement("given").replaceChildren(
    ...definitionList([
      ["proof", proof === undefined ? missing : userText(proof.name)],
      ["genesis", genesis === undefined ? missing.cloneNode(true) : genesisText(genesis)],
      ...(changes === undefined ? [] : [["changes of the producers", userText(changes.name)] as const]),
    ]).childNodes,
  );
  const shown = pageElement("shown");
  const faults = wrong.map((text) => element("p", "bad", text));
  const result =
    proof === undefined || genesis === undefined ? [] : await resultOf(proof.json, genesis.json, changes?.json);
  // Links are removed, because the offline page has no node to link to.
  for (const made of result) for (const link of made.querySelectorAll("a")) link.replaceWith(...link.childNodes);
  shown.replaceChildren(...faults, ...result);
  shown.hidden = shown.childElementCount === 0;
}

function genesisText({ name, json }: File): Child {
  try {
    const { chainId } = trustedGenesis(json);
    return element("span", "", userText(name), ": chain id ", element("code", "", chainId));
  } catch (error) {
    return element("span", "bad", (error as Error).message);
  }
}

async function resultOf(file: unknown, ofChain: unknown, known: unknown): Promise<HTMLElement[]> {
  try {
    const shown = await checkSaved(file, ofChain, known);
    const unproven = "unproven" in shown ? shown.unproven.join(", ") : "";
    const note = element("p", "bad", "The proof does not cover these fields of the file: ", userText(unproven));
    return [...resultText(shown, ofChain as GenesisJson), ...(unproven === "" ? [] : [note])];
  } catch (error) {
    return [element("h2", "outcome bad", "Not checked: ", (error as Error).message)];
  }
}

function resultText(shown: SavedVerdict, chainOf: GenesisJson): HTMLElement[] {
  const { name, producers } = chainOf;
  rememberGenesis(chainOf);
  const nameOf = (key: string): string => {
    const named = producers.find((each) => each.key === key)?.name;
    return typeof named === "string" ? named : key.slice(0, 12);
  };
  const chain = nameText(typeof name === "string" ? name : "");
  switch (shown.kind) {
    case "nothing":
      return [element("h2", "outcome bad", "Not proven: ", shown.why), ...HINTS[shown.code]()];
    case "fork": {
      const { height, first, second } = shown.verdict;
      const facts: [string, Child][] = [first, second].map(({ id }, i) => [`block ${i + 1}`, element("code", "", id)]);
      return [
        element("h2", "outcome bad", `Proven: this chain has two histories at height ${height}`),
        definitionList(facts),
      ];
    }
    case "producer": {
      const pieces = shown.evidence.map((each) => evidencePiece(each, headersIn(each), nameOf(each.producer)));
      return [element("h2", "outcome bad", "Proven: a producer is Byzantine"), ...pieces];
    }
    case "block":
    case "head": {
      const { height, id, header } = shown.proven;
      const facts: Fact[] = [
        ["time", fullTime(header.time)],
        ["block id", element("code", "", id)],
        ...(shown.kind === "head" ? [["continues from", `block ${shown.proven.from}`] as const] : []),
        ["chain", chain],
        ["committed", shown.decided],
        ["certified by", signersText(shown.proven, nameOf)],
      ];
      return [element("h2", "outcome good", `Block ${height} is irreversible`), definitionList(facts)];
    }
    case "state":
      return stateText(shown, chainOf, [
        ["chain", chain],
        ["committed", shown.decided],
        ["certified by", signersText(shown.proven, nameOf)],
      ]);
    case "transaction": {
      const { proven, changedAt, decided, authorName: named } = shown;
      const content = provenContent(proven.transaction);
      const receipt = provenReceipt(proven);
      const events = eventLines(receipt);
      const facts: [string, Child][] = [
        ["result", element("strong", "", "proven: the transaction is irreversible")],
        ["time", fullTime(proven.header.time)],
        content.scheduledFor !== undefined
          ? ["scheduled for", fullTime(content.scheduledFor)]
          : ["author", content.author === undefined ? "none (unsigned)" : element("code", "", content.author)],
        ...(named === undefined
          ? []
          : [
              [
                "name",
                element("span", named.isProven ? "" : "bad", userText(named.name, 100), ` (${provenOrNot(named)})`),
              ] as [string, Child],
            ]),
        ["chain", chain],
        ["block", String(proven.height)],
        ...(hadEffect(receipt) === false
          ? [["requested", element("div", "", ...operationLines(content))] as [string, Child]]
          : []),
        ...(events.length === 0 ? [] : [["events", element("div", "", ...events)] as [string, Child]]),
        ["committed", decided],
        ["certified by", signersText(proven, nameOf)],
      ];
      const known = changedAt === 0 ? "none" : `up to block ${changedAt}`;
      const more = details(
        "Details",
        definitionList([
          ["id", element("code", "", proven.id)],
          ["block id", element("code", "", proven.blockId)],
          ["operations", element("div", "text", indentJson(content.operations ?? content.payload, 1))],
          ["receipt", element("div", "text", JSON.stringify(receipt))],
          ["changes of the producers", known],
        ]),
      );
      return [...headline(content, receipt, true), definitionList(facts), more];
    }
  }
}

type Nothing = Extract<SavedVerdict, { readonly kind: "nothing" }>;

/** Advice for a proof that failed but might be valid. */
const HINTS: Readonly<Record<Nothing["code"], () => HTMLElement[]>> = {
  PROOF_INVALID: () => [],
  PROOF_TOO_NEW: () => [],
  OTHER_QUESTION: () => [],
  TOO_OLD: () => [],
  PRODUCERS_UNKNOWN: () => [
    element(
      "p",
      "",
      "If the producers of the chain have changed, add a file with the changes. ",
      element("code", "", "cairn producers prove"),
      " prints that file.",
    ),
  ],
  PRODUCERS_REPLACED: () => [
    element("p", "", "The proof might be old, and valid when it was made. Ask for a new proof of the same block."),
  ],
};

function signersText(
  { claims }: { readonly claims: readonly { readonly key: string }[] },
  nameOf: (key: string) => string,
): string {
  const signers = [...new Set(claims.map(({ key }) => key))].map(nameOf);
  return `${countText(signers.length, "producer")}: ${signers.join(", ")}`;
}

type Fact = readonly [name: string, value: Child];

/** Renders a state proof: a key's value, its absence, or all entries of a range. */
function stateText(
  { proven }: Extract<SavedVerdict, { readonly kind: "state" }>,
  { application: { name: application } = {}, continues }: GenesisJson,
  certified: readonly Fact[],
): HTMLElement[] {
  const { height, id, header } = proven;
  const after = element(
    "span",
    "",
    `block ${height} of `,
    fullTime(header.time),
    ". The state might have changed since",
  );
  const facts: Fact[] = [["after", after], ...certified];
  const more = details("Details", definitionList([["block id", element("code", "", id)]]));
  const entries = proven.entries.map((entry) => readableEntry(entry, application));
  if (!hasOneKey(proven)) {
    const rows = entries.map((entry) => row(userText(keyText(entry)), userText(textOf(entry.value))));
    const what = countText(entries.length, "entry", "entries");
    const title = ["Proven: ", nameText(rangeText(proven, application)), ` has ${what}, and none is left out`];
    return [element("h2", "outcome good", ...title), definitionList(facts), table(["Key", "Value"], rows), more];
  }
  const key = userText(keyText(readableKey(proven.start, application)));
  const [entry] = entries;
  if (entry === undefined) return [element("h2", "outcome good", key, " did not exist"), definitionList(facts), more];
  const { value, version } = entry;
  if (version !== undefined) facts.unshift(["written in", writtenIn(version, continues?.applicationHeight)]);
  return [element("h2", "outcome good", key, " was ", userText(textOf(value))), definitionList(facts), more];
}

const input = pageElement("chosen") as HTMLInputElement;
input.addEventListener("change", () => void take(input.files ?? []));
document.addEventListener("dragover", (event) => event.preventDefault());
document.addEventListener("drop", (event) => {
  event.preventDefault();
  void take(event.dataTransfer?.files ?? []);
});
void show([]);
