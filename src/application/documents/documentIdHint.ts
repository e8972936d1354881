/** Explains the refusal of a document's id. Nodes do this outside the application, so it costs packed code no steps. */
import { err } from "../../../base/result.ts";
import { isDocumentId } from "../../../chain/documents/records.ts";
import type { Checked } from "../../../chain/execution/application.ts";
import { decodeJson, DEPTH_MAX, readOperations } from "../json.ts";

/** The ending of a refusal by `z.custom(isDocument)`. The operation's name and the field's path precede it. */
const NO_REASON = ": Invalid input";
const HINT = "this is a document's id; to pass a document, give the whole reference that attach has returned";

/** Adds cause and remedy if a schema has refused the id of a document without a reason. */
export function addDocumentIdHint(checked: Checked, payload: Uint8Array): Checked {
  if (checked.ok) return checked;
  const { code, message } = checked.error;
  if (code !== "INVALID_INPUT" || !message.endsWith(NO_REASON)) return checked;
  const [refused, path] = message.slice(0, -NO_REASON.length).split(": ", 2);
  const fields = path?.split(".", DEPTH_MAX) ?? [];
  const readField = (input: unknown) =>
    fields.reduce((value, field) => Object.getOwnPropertyDescriptor(value ?? {}, field)?.value, input);
  const operations = readOperations(decodeJson(payload));
  return operations.ok && operations.value.some(({ name, value }) => name === refused && isDocumentId(readField(value)))
    ? err({ code, message: `${message}: ${HINT}` })
    : checked;
}
