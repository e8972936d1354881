/** Fake document references and grants for application tests. They need no file, since operations cannot read one. */
import type { DocumentGrant, DocumentReference } from "../../chain/documents/records.ts";
import { sha256 } from "../../src/application/saltedHash.ts";
import { computeTestDocumentRoot, computeTestGrantRoot } from "../../src/client/submit/testFileRoots.ts";

/** Makes a reference that `attachDocument` accepts. Equal options give the same document, and another `size` a new one. */
export function testDocument(options: {
  readonly by: string;
  readonly about: string;
  readonly to?: readonly string[];
  readonly size?: number;
}): DocumentReference {
  const { by, about, size = 1_000 } = options;
  const to = [...new Set([by, ...(options.to ?? [])])];
  const hash = sha256(JSON.stringify([by, about, to, size]));
  const body = { root: computeTestDocumentRoot("body", hash), bytes: size + 1_224 };
  const key = { root: computeTestDocumentRoot("key", hash), bytes: 500 };
  return { id: `${by}-${hash}`, by, about, to, hash, size, body, key };
}

/** Makes a grant that `shareDocument` accepts. `document` is the id of an attached document. */
export function testGrant({ document, by, to }: Pick<DocumentGrant, "document" | "by" | "to">): DocumentGrant {
  const root = computeTestGrantRoot({ document, by, to });
  return { document, by, to, key: { root, bytes: 500 }, audience: root.slice(0, 16) };
}
