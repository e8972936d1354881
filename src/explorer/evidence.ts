/** Evidence against a Byzantine producer: two messages that it signed, side by side, with the differences marked. */
import type { ProducerEvidence } from "../client/light/index.ts";
import { type Child, element, nameText, row, shortId, table } from "./dom.ts";

export type Evidence = ProducerEvidence;

const KINDS: Readonly<Record<Evidence["kind"], string>> = {
  twoBlocks: "signed two blocks for one view and height",
  twoVotes: "voted twice in one view, for different branches",
  lessReported: "reported an older block than it had committed",
};

/** Fields that identify a signed message's type, view and height. */
const PLACE = ["what", "view", "height"];

/** Content of a signed message, by field name. */
type Said = Readonly<Record<string, unknown>>;

/**
 * @param headers the two headers, if the producer signed two blocks
 * @param name of the accused
 */
export function evidencePiece(
  piece: Evidence,
  headers: readonly [object, object] | undefined,
  name?: string,
): HTMLElement {
  const { kind, producer, view, height, first, second } = piece;
  const [a, b] = [first, second].map((statement, i): Said => {
    const { digest: _, ...said } = statement;
    return { ...said, ...headers?.[i] };
  }) as [Said, Said];
  const fields = [...new Set([...Object.keys(a), ...Object.keys(b)])];
  const differs = (field: string): boolean => JSON.stringify(a[field]) !== JSON.stringify(b[field]);
  const rowOf = (field: string): HTMLElement =>
    row(wordsOf(field), ...[a, b].map((said) => valueOf(field, said[field], differs(field))));
  // The common fields come first, because they make the difference a contradiction.
  const shown = [...PLACE.filter((field) => !differs(field)), ...fields.filter(differs)];
  const same = fields.filter((field) => !shown.includes(field)).map(wordsOf);
  return element(
    "div",
    "piece",
    element(
      "p",
      "bad",
      name === undefined ? shortId(producer) : nameText(name),
      ` ${KINDS[kind]}, in view ${view} at height ${height}`,
    ),
    table(["", "First message", "Second message"], shown.map(rowOf)),
    ...(same.length === 0
      ? []
      : [element("p", "faint", `These fields are equal in both messages: ${same.join(", ")}.`)]),
  );
}

function valueOf(field: string, value: unknown, differs: boolean): Child {
  const shown =
    value === undefined
      ? "–"
      : field === "time"
        ? (new Date(Number(value)).toJSON() ?? `${Number(value)} ms`)
        : typeof value !== "string"
          ? JSON.stringify(value)
          : value.length > 12
            ? shortId(value)
            : value;
  return differs ? element("mark", "", shown) : shown;
}

/** Writes `transactionRoot` as "transaction root". */
function wordsOf(field: string): string {
  return field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
