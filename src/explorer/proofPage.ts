/** The offline page that verifies a proof using only the genesis. It needs no node, network or Web Crypto API. */
import { indentJson } from "../../base/indentedJson.ts";
import { InexactNumber, parseJsonFile } from "../application/parseJson.ts";
import { describeAuthorNameProof } from "../client/light/authorName.ts";
import { decodeFileText } from "../../base/fileText.ts";
import { trustedGenesis } from "../client/light/trustedGenesis.ts";
import {
  isSingleKeyRange,
  formatKey,
  describeKeyRange,
  toReadableEntry,
  toReadableKey,
  formatValue,
  describeWriteHeight,
} from "../client/light/readableState.ts";
import { checkSaved, isProducerChangesFile, type SavedVerdict } from "../client/light/savedProof.ts";
import { STATE_PROOF_BYTES } from "../client/request/responseLimits.ts";
import { headersIn } from "../client/light/evidence.ts";
import {
  type Child,
  formatCount,
  renderDefinitionList,
  renderCollapsible,
  createElement,
  renderFullTime,
  renderUntrustedName,
  getPageElement,
  cacheRecoveryHeight,
  renderRow,
  renderTable,
  renderUserText,
} from "./dom.ts";
import { renderEvidence } from "./evidence.ts";
import { renderEvents, renderTransactionHeadline, renderOperationLines } from "./operations.ts";
import { provenContent, provenReceipt } from "../client/light/provenJson.ts";
import { RepeatedName } from "../../base/jsonText.ts";
import { isSuccessReceipt } from "../client/receiptJson.ts";

interface JsonFile {
  readonly name: string;
  readonly json: unknown;
}
interface GenesisJson {
  readonly name?: unknown;
  readonly application?: { readonly name?: string };
  readonly continues?: { readonly applicationHeight: number };
  readonly producers: readonly { readonly key: string; readonly name?: unknown }[];
}

let genesis: JsonFile | undefined;
let proof: JsonFile | undefined;
/** A separate file with the producer set changes, for older proof files that do not include them. */
let changes: JsonFile | undefined;

async function onFilesChosen(files: Iterable<Blob & { readonly name: string }>): Promise<void> {
  const wrong: string[] = [];
  for (const file of files) {
    if (file.size > STATE_PROOF_BYTES) wrong.push(`${file.name} is too large to be a proof or a genesis.`);
    else
      try {
        const json = parseJsonFile(decodeFileText(new Uint8Array(await file.arrayBuffer())) ?? "");
        const given = { name: file.name, json };
        if (isGenesis(json)) genesis = given;
        else if (isProducerChangesFile(json)) changes = given;
        else proof = given;
      } catch (error) {
        const why =
          error instanceof RepeatedName || error instanceof InexactNumber
            ? error.message
            : "is not JSON: neither a proof nor a genesis";
        wrong.push(`${file.name} ${why}.`);
      }
  }
  await refreshPage(wrong);
}

function isGenesis(json: unknown): boolean {
  return typeof json === "object" && json !== null && "engine" in json && "producers" in json;
}

async function refreshPage(wrong: readonly string[]): Promise<void> {
  const missing = createElement("span", "faint", "not chosen yet");
  getPageElement("given").replaceChildren(
    ...renderDefinitionList([
      ["proof", proof === undefined ? missing : renderUserText(proof.name)],
      ["genesis", genesis === undefined ? missing.cloneNode(true) : renderGenesis(genesis)],
      ...(changes === undefined ? [] : [["changes of the producers", renderUserText(changes.name)] as const]),
    ]).childNodes,
  );
  const shown = getPageElement("shown");
  const faults = wrong.map((text) => createElement("p", "bad", text));
  const result =
    proof === undefined || genesis === undefined ? [] : await verifyAndRender(proof.json, genesis.json, changes?.json);
  // Links are removed, because the offline page has no node to link to.
  for (const made of result) for (const link of made.querySelectorAll("a")) link.replaceWith(...link.childNodes);
  shown.replaceChildren(...faults, ...result);
  shown.hidden = shown.childElementCount === 0;
}

function renderGenesis({ name, json }: JsonFile): Child {
  try {
    const { chainId } = trustedGenesis(json);
    return createElement("span", "", renderUserText(name), ": chain id ", createElement("code", "", chainId));
  } catch (error) {
    return createElement("span", "bad", (error as Error).message);
  }
}

async function verifyAndRender(file: unknown, ofChain: unknown, known: unknown): Promise<HTMLElement[]> {
  try {
    const shown = await checkSaved(file, ofChain, known);
    const unproven = "unproven" in shown ? shown.unproven.join(", ") : "";
    const note = createElement(
      "p",
      "bad",
      "The proof does not cover these fields of the file: ",
      renderUserText(unproven),
    );
    return [...renderVerdict(shown, ofChain as GenesisJson), ...(unproven === "" ? [] : [note])];
  } catch (error) {
    return [createElement("h2", "outcome bad", "Not checked: ", (error as Error).message)];
  }
}

function renderVerdict(shown: SavedVerdict, chainOf: GenesisJson): HTMLElement[] {
  const { name, producers } = chainOf;
  cacheRecoveryHeight(chainOf);
  const getProducerName = (key: string): string => {
    const named = producers.find((each) => each.key === key)?.name;
    return typeof named === "string" ? named : key.slice(0, 12);
  };
  const chain = renderUntrustedName(typeof name === "string" ? name : "");
  switch (shown.kind) {
    case "nothing":
      return [createElement("h2", "outcome bad", "Not proven: ", shown.why), ...HINTS[shown.code]()];
    case "fork": {
      const { height, first, second } = shown.verdict;
      const facts: [string, Child][] = [first, second].map(({ id }, i) => [
        `block ${i + 1}`,
        createElement("code", "", id),
      ]);
      return [
        createElement("h2", "outcome bad", `Proven: this chain has two histories at height ${height}`),
        renderDefinitionList(facts),
      ];
    }
    case "producer": {
      const pieces = shown.evidence.map((each) =>
        renderEvidence(each, headersIn(each), getProducerName(each.producer)),
      );
      return [createElement("h2", "outcome bad", "Proven: a producer is Byzantine"), ...pieces];
    }
    case "block":
    case "head": {
      const { height, id, header } = shown.proven;
      const facts: LabelledField[] = [
        ["time", renderFullTime(header.time)],
        ["block id", createElement("code", "", id)],
        ...(shown.kind === "head" ? [["continues from", `block ${shown.proven.from}`] as const] : []),
        ["chain", chain],
        ["committed", shown.decided],
        ["certified by", formatSigners(shown.proven, getProducerName)],
      ];
      return [createElement("h2", "outcome good", `Block ${height} is irreversible`), renderDefinitionList(facts)];
    }
    case "state":
      return renderProvenState(shown, chainOf, [
        ["chain", chain],
        ["committed", shown.decided],
        ["certified by", formatSigners(shown.proven, getProducerName)],
      ]);
    case "transaction": {
      const { proven, changedAt, decided, authorName: named } = shown;
      const content = provenContent(proven.transaction);
      const receipt = provenReceipt(proven);
      const events = renderEvents(receipt);
      const facts: [string, Child][] = [
        ["result", createElement("strong", "", "proven: the transaction is irreversible")],
        ["time", renderFullTime(proven.header.time)],
        content.scheduledFor !== undefined
          ? ["scheduled for", renderFullTime(content.scheduledFor)]
          : ["author", content.author === undefined ? "none (unsigned)" : createElement("code", "", content.author)],
        ...(named === undefined
          ? []
          : [
              [
                "name",
                createElement(
                  "span",
                  named.isProven ? "" : "bad",
                  renderUserText(named.name, 100),
                  ` (${describeAuthorNameProof(named)})`,
                ),
              ] as [string, Child],
            ]),
        ["chain", chain],
        ["block", String(proven.height)],
        ...(isSuccessReceipt(receipt) === false
          ? [["requested", createElement("div", "", ...renderOperationLines(content))] as [string, Child]]
          : []),
        ...(events.length === 0 ? [] : [["events", createElement("div", "", ...events)] as [string, Child]]),
        ["committed", decided],
        ["certified by", formatSigners(proven, getProducerName)],
      ];
      const known = changedAt === 0 ? "none" : `up to block ${changedAt}`;
      const more = renderCollapsible(
        "Details",
        renderDefinitionList([
          ["id", createElement("code", "", proven.id)],
          ["block id", createElement("code", "", proven.blockId)],
          ["operations", createElement("div", "text", indentJson(content.operations ?? content.payload, 1))],
          ["receipt", createElement("div", "text", JSON.stringify(receipt))],
          ["changes of the producers", known],
        ]),
      );
      return [...renderTransactionHeadline(content, receipt, true), renderDefinitionList(facts), more];
    }
  }
}

type UnprovenVerdict = Extract<SavedVerdict, { readonly kind: "nothing" }>;

/** Advice shown for each verification error code, where the proof might still be valid. */
const HINTS: Readonly<Record<UnprovenVerdict["code"], () => HTMLElement[]>> = {
  PROOF_INVALID: () => [],
  PROOF_TOO_NEW: () => [],
  OTHER_QUESTION: () => [],
  TOO_OLD: () => [],
  PRODUCERS_UNKNOWN: () => [
    createElement(
      "p",
      "",
      "If the producers of the chain have changed, add a file with the changes. ",
      createElement("code", "", "cairn producers prove"),
      " prints that file.",
    ),
  ],
  PRODUCERS_REPLACED: () => [
    createElement(
      "p",
      "",
      "The proof might be old, and valid when it was made. Ask for a new proof of the same block.",
    ),
  ],
};

function formatSigners(
  { claims }: { readonly claims: readonly { readonly key: string }[] },
  nameOf: (key: string) => string,
): string {
  const signers = [...new Set(claims.map(({ key }) => key))].map(nameOf);
  return `${formatCount(signers.length, "producer")}: ${signers.join(", ")}`;
}

type LabelledField = readonly [name: string, value: Child];

/** Renders a state proof: a key's value, its absence, or all entries of a range. */
function renderProvenState(
  { proven }: Extract<SavedVerdict, { readonly kind: "state" }>,
  { application: { name: application } = {}, continues }: GenesisJson,
  certified: readonly LabelledField[],
): HTMLElement[] {
  const { height, id, header } = proven;
  const after = createElement(
    "span",
    "",
    `block ${height} of `,
    renderFullTime(header.time),
    ". The state might have changed since",
  );
  const facts: LabelledField[] = [["after", after], ...certified];
  const more = renderCollapsible("Details", renderDefinitionList([["block id", createElement("code", "", id)]]));
  const entries = proven.entries.map((entry) => toReadableEntry(entry, application));
  if (!isSingleKeyRange(proven)) {
    const rows = entries.map((entry) =>
      renderRow(renderUserText(formatKey(entry)), renderUserText(formatValue(entry.value))),
    );
    const what = formatCount(entries.length, "entry", "entries");
    const title = [
      "Proven: ",
      renderUntrustedName(describeKeyRange(proven, application)),
      ` has ${what}, and none is left out`,
    ];
    return [
      createElement("h2", "outcome good", ...title),
      renderDefinitionList(facts),
      renderTable(["Key", "Value"], rows),
      more,
    ];
  }
  const key = renderUserText(formatKey(toReadableKey(proven.start, application)));
  const [entry] = entries;
  if (entry === undefined)
    return [createElement("h2", "outcome good", key, " did not exist"), renderDefinitionList(facts), more];
  const { value, version } = entry;
  if (version !== undefined) facts.unshift(["written in", describeWriteHeight(version, continues?.applicationHeight)]);
  return [
    createElement("h2", "outcome good", key, " was ", renderUserText(formatValue(value))),
    renderDefinitionList(facts),
    more,
  ];
}

const fileInput = getPageElement("chosen") as HTMLInputElement;
fileInput.addEventListener("change", () => void onFilesChosen(fileInput.files ?? []));
document.addEventListener("dragover", (event) => event.preventDefault());
document.addEventListener("drop", (event) => {
  event.preventDefault();
  void onFilesChosen(event.dataTransfer?.files ?? []);
});
void refreshPage([]);
