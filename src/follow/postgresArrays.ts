/** Encodes arrays as PostgreSQL query parameters in the binary format. */

export const encodeTextArray = (elements: readonly (string | null)[]): Buffer => encodeArray(TEXT_OID, elements);
export const encodeByteaArray = (elements: readonly (Uint8Array | null)[]): Buffer => encodeArray(BYTEA_OID, elements);

/** Type OIDs, from PostgreSQL's catalog `pg_type`. */
const TEXT_OID = 25;
const BYTEA_OID = 17;
const NULL_LENGTH = -1;

/**
 * Encodes an array in PostgreSQL's binary format (array_recv): dimension count, null flag, element type, length and
 * lower bound, then each element prefixed by its length. The driver's text format would need many escapes for JSON.
 */
function encodeArray(type: number, elements: readonly (string | Uint8Array | null)[]): Buffer {
  const lengths = elements.map((element) => (element === null ? NULL_LENGTH : Buffer.byteLength(element)));
  const array = Buffer.allocUnsafe(lengths.reduce((sum, length) => sum + 4 + Math.max(0, length), 20));
  let at = 0;
  for (const word of [1, 1, type, elements.length, 1]) at = array.writeInt32BE(word, at);
  for (const [i, element] of elements.entries()) {
    at = array.writeInt32BE(lengths[i] as number, at);
    if (typeof element === "string") at += array.write(element, at);
    else if (element !== null) {
      array.set(element, at);
      at += element.length;
    }
  }
  return array;
}
