/** Evidence against a Byzantine producer: two messages that it signed, side by side, with the differences marked. */
import type { ProducerEvidence } from "../client/light/index.ts";
import { type Child, createElement, renderUntrustedName, renderRow, renderShortId, renderTable } from "./dom.ts";

export type Evidence = ProducerEvidence;

const KINDS: Readonly<Record<Evidence["kind"], string>> = {
  twoBlocks: "signed two blocks for one view and height",
  twoVotes: "voted twice in one view, for different branches",
  lessReported: "reported an older block than it had committed",
};

/** Fields that identify a signed message's type, view and height. */
const SLOT_FIELDS = ["what", "view", "height"];

/** Content of a signed message, by field name. */
type MessageFields = Readonly<Record<string, unknown>>;

/**
 * Renders a producer's two conflicting messages side by side.
 * @param headers the two block headers, if the producer signed two blocks
 * @param name name of the accused producer
 */
export function renderEvidence(
  piece: Evidence,
  headers: readonly [object, object] | undefined,
  name?: string,
): HTMLElement {
  const { kind, producer, view, height, first, second } = piece;
  const [a, b] = [first, second].map((statement, i): MessageFields => {
    const { digest: _, ...said } = statement;
    return { ...said, ...headers?.[i] };
  }) as [MessageFields, MessageFields];
  const fields = [...new Set([...Object.keys(a), ...Object.keys(b)])];
  const differs = (field: string): boolean => JSON.stringify(a[field]) !== JSON.stringify(b[field]);
  const renderFieldRow = (field: string): HTMLElement =>
    renderRow(formatFieldName(field), ...[a, b].map((said) => renderFieldValue(field, said[field], differs(field))));
  // List the matching type, view and height first: they show why the differing fields are a contradiction.
  const shown = [...SLOT_FIELDS.filter((field) => !differs(field)), ...fields.filter(differs)];
  const same = fields.filter((field) => !shown.includes(field)).map(formatFieldName);
  return createElement(
    "div",
    "piece",
    createElement(
      "p",
      "bad",
      name === undefined ? renderShortId(producer) : renderUntrustedName(name),
      ` ${KINDS[kind]}, in view ${view} at height ${height}`,
    ),
    renderTable(["", "First message", "Second message"], shown.map(renderFieldRow)),
    ...(same.length === 0
      ? []
      : [createElement("p", "faint", `These fields are equal in both messages: ${same.join(", ")}.`)]),
  );
}

function renderFieldValue(field: string, value: unknown, differs: boolean): Child {
  const shown =
    value === undefined
      ? "–"
      : field === "time"
        ? (new Date(Number(value)).toJSON() ?? `${Number(value)} ms`)
        : typeof value !== "string"
          ? JSON.stringify(value)
          : value.length > 12
            ? renderShortId(value)
            : value;
  return differs ? createElement("mark", "", shown) : shown;
}

/** Writes `transactionRoot` as "transaction root". */
function formatFieldName(field: string): string {
  return field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
