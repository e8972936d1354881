/** The made-up roots of `testDocument` and `testGrant`. No real file has such a root, so none has an upload to look for. */
import { sha256 } from "../../application/saltedHash.ts";

type Fields = Readonly<Record<string, unknown>>;

export function computeTestDocumentRoot(file: "body" | "key", hash: unknown): string {
  return sha256(`${file} ${String(hash)}`);
}

export function computeTestGrantRoot({ document, by, to }: Fields): string {
  return sha256(JSON.stringify([document, by, to]));
}

/** Whether `root` belongs to a reference or a grant that a test has made up. */
export function isTestRoot(root: string, file: "body" | "key", named: Fields): boolean {
  return root === ("document" in named ? computeTestGrantRoot(named) : computeTestDocumentRoot(file, named["hash"]));
}
