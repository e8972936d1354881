/** Files of documents, and a store in a temporary directory. */
import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { onTestFinished } from "vitest";
import { PART_BYTES } from "../../../chain/documents/records.ts";
import { DocumentStore } from "../../../src/storage/documents/documentStore.ts";

const sha256 = (bytes: Uint8Array): Buffer => createHash("sha256").update(bytes).digest();

export function makeSample(bytes = PART_BYTES + 100, payer = "north") {
  const data = randomBytes(bytes);
  const parts = Array.from({ length: Math.ceil(bytes / PART_BYTES) }, (_, at) =>
    data.subarray(at * PART_BYTES, (at + 1) * PART_BYTES),
  );
  const list = Buffer.concat(parts.map(sha256));
  const id = `${payer}-${randomBytes(32).toString("hex")}`;
  const root = sha256(list).toString("hex");
  return {
    id,
    data,
    parts,
    list,
    file: { id, root, bytes, payer },
    path: join("documents", "held", id.slice(-2), id, root),
  };
}

export type Sample = ReturnType<typeof makeSample>;

export function makeFolder(): string {
  const dir = mkdtempSync(join(tmpdir(), "cairn-documents-"));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

export function openStore(dir: string, options: object = {}): DocumentStore {
  const defaults = { chainId: "chain", quotaBytes: 1e9, hasSpace: () => true, onDamaged: () => undefined };
  const store = new DocumentStore(join(dir, "documents"), { ...defaults, ...options });
  onTestFinished(() => store.close());
  return store;
}

export async function upload(store: DocumentStore, { parts, file }: Sample, organisation = "north"): Promise<void> {
  const name = randomBytes(16).toString("hex");
  for (const [at, part] of [...parts.entries()].reverse()) await store.uploadPart(organisation, name, at + 1, part);
  return store.finishUpload(name, file);
}

export function apply(store: DocumentStore, added: Sample[], erased: Sample[] = [], organisation = "north") {
  const cursor = (store.readCursors().get(organisation) ?? 0) + 1;
  return store.run({
    kind: "apply",
    organisation,
    cursor,
    files: added.map(({ file }) => file),
    erased: erased.map(({ id }) => id),
  });
}

export async function hold(store: DocumentStore, sample = makeSample(), organisation = "north"): Promise<Sample> {
  await upload(store, sample, organisation);
  await apply(store, [sample], [], organisation);
  return sample;
}

/** Lists the files below a directory that have the beginning of a sample. */
export function findCopies(dir: string, { data }: Sample): string[] {
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return paths.filter((path) => readFileSync(path).includes(data.subarray(0, 32))).map((path) => relative(dir, path));
}
