/** Schemas of the references and grants that clients create and operations check. */
import {
  BODY_MAX_BYTES,
  CONTENT_MAX_BYTES,
  type DocumentGrant,
  type DocumentReference,
  type FileReference,
  KEY_FILE_MAX_BYTES,
  RECIPIENTS_MAX,
} from "../../../chain/documents/records.ts";
import { object, type Shape, shape, text } from "../v1/shapes.ts";

/** Length of the header at the start of a document's plaintext. The header contains the salt, the name and the type. */
export const HEADER_BYTES = 1_024;
export const SUBJECT_LENGTH_MAX = 200;

export function distinctList<T>(each: Shape<T>, most: number): Shape<readonly T[]> {
  return shape({ type: "array", items: each.json, maxItems: most, uniqueItems: true }, (value) => {
    if (!Array.isArray(value) || value.length > most || new Set(value).size < value.length)
      return { message: `must be an array of at most ${most} different elements`, path: [] };
    for (const [at, element] of value.entries()) {
      const issue = each.issueOf(element);
      if (issue !== undefined) return { ...issue, path: [String(at), ...issue.path] };
    }
    return undefined;
  });
}

function integer(minimum: number, maximum: number): Shape<number> {
  return shape({ type: "integer", minimum, maximum }, (value) =>
    typeof value === "number" && Number.isInteger(value) && value >= minimum && value <= maximum
      ? undefined
      : { message: `must be a whole number from ${minimum} to ${maximum}`, path: [] },
  );
}

export const hexShape = text(/^[0-9a-f]{64}$/, "64 lower-case hex digits");
export const documentIdShape = text(
  /^[a-z0-9][a-z0-9-]{0,39}-[0-9a-f]{64}$/,
  "the id of a document, ORGANISATION-HASH",
);
const senderShape = text(/^[a-z0-9][a-z0-9-]{0,39}$/, "the name of an organisation");
const recipientsShape = distinctList(senderShape, RECIPIENTS_MAX);
const keyFileShape = object<FileReference>({ root: hexShape, bytes: integer(1, KEY_FILE_MAX_BYTES) });

const referenceShape = object<DocumentReference>({
  id: documentIdShape,
  by: senderShape,
  about: text(new RegExp(`^[^]{0,${SUBJECT_LENGTH_MAX}}$`), `at most ${SUBJECT_LENGTH_MAX} characters`),
  to: recipientsShape,
  hash: hexShape,
  size: integer(0, CONTENT_MAX_BYTES),
  body: object<FileReference>({ root: hexShape, bytes: integer(1, BODY_MAX_BYTES) }),
  key: keyFileShape,
});

const audienceShape = text(/^[0-9a-f]{16}$/, "16 lower-case hex digits");
export const grantShape = object<DocumentGrant>({
  document: documentIdShape,
  by: senderShape,
  to: recipientsShape,
  key: keyFileShape,
  audience: audienceShape,
});

/**
 * Whether a value has the form of a document reference, and no other fields: `z.custom<DocumentReference>(isDocument)`.
 */
export function isDocument(value: unknown): value is DocumentReference {
  if (referenceShape.issueOf(value) !== undefined) return false;
  const reference = value as DocumentReference;
  // Bound the stored size beyond the content, so that an operation that limits `size` also limits the stored bytes.
  const overhead = reference.body.bytes - reference.size - HEADER_BYTES;
  return (
    reference.id === `${reference.by}-${reference.hash}` &&
    reference.to.includes(reference.by) &&
    reference.body.root !== reference.key.root &&
    overhead >= 0 &&
    overhead <= reference.size / 4_096 + 1_024
  );
}

/** Whether a value has the form of a grant, and no other fields: `z.custom<DocumentGrant>(isGrant)`. */
export function isGrant(value: unknown): value is DocumentGrant {
  return grantShape.issueOf(value) === undefined;
}
