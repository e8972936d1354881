/** Lists and discards uploads. An upload lies on one node only, so these functions ask each of the user's nodes. */
import { isNonNegativeInteger, isText, listOf, objectWith, orNull } from "../../../base/jsonGuards.ts";
import type { DocumentNodePool } from "./documentNodePool.ts";
import { DocumentError } from "./errors.ts";

/** An upload of your organisation that no operation has attached. */
export interface DocumentUpload {
  /** The id of the document, or a random name while the upload is unfinished. */
  readonly id: string;
  /** An upload is `named` while a request, a scheduled call or a job may attach it. */
  readonly state: "unfinished" | "finished" | "named";
  readonly bytes: number;
  /** The time from which the node deletes the upload, ms since the epoch. Absent while the upload is named. */
  readonly expiresAt?: number;
  /** One of the operations for which the node keeps the upload: a request's id, a call's key or a job's name. */
  readonly namedBy?: { readonly kind: "request" | "call" | "job"; readonly name: string };
}

type Signal = AbortSignal | undefined;

const isPage = objectWith<{ uploads: readonly DocumentUpload[]; next: string | null }>({
  uploads: listOf(objectWith<DocumentUpload>({ id: isText, state: isText, bytes: isNonNegativeInteger })),
  next: orNull(isText),
});
const isOutcome = objectWith<{ discarded: boolean }>({ discarded: (value) => typeof value === "boolean" });

export async function listUploads(nodes: readonly DocumentNodePool[], signal: Signal): Promise<DocumentUpload[]> {
  const lists = await askEachHolder(nodes, async (node) => {
    const all: DocumentUpload[] = [];
    for (let query: string | undefined = ""; query !== undefined;) {
      const path: string = `/uploads${query}`;
      const { uploads, next } = await node.requestJson({ path, scope: "list", signal }, isPage);
      all.push(...uploads);
      query = next === null ? undefined : `?after=${next}`;
    }
    return all;
  });
  return lists.flat();
}

/** @returns whether any node had the upload */
export async function discardUpload(nodes: readonly DocumentNodePool[], id: string, signal: Signal): Promise<boolean> {
  const request = { path: `/uploads/${id}/discard`, scope: "upload", body: "{}", signal };
  const outcomes = await askEachHolder(nodes, (node) => node.requestJson(request, isOutcome));
  return outcomes.some(({ discarded }) => discarded);
}

/** Rejects if any holder fails, because a partial result would hide uploads. Nodes that are no holders have none. */
async function askEachHolder<T>(
  nodes: readonly DocumentNodePool[],
  ask: (node: DocumentNodePool) => Promise<T>,
): Promise<T[]> {
  const outcomes = await Promise.allSettled(nodes.map(ask));
  const errors = outcomes.flatMap((each) => (each.status === "rejected" ? [each.reason as Error] : []));
  const failure = errors.find((error) => !(error instanceof DocumentError && error.code === "NOT_A_HOLDER"));
  if (failure !== undefined || errors.length === nodes.length) throw failure ?? (errors[0] as Error);
  return outcomes.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
}
