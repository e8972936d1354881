/** Keeps a call from attaching a private document that nobody could ever open, because its upload is gone. */
import { isObject, isText, listOf, objectWith, parseJson } from "../../../base/jsonGuards.ts";
import { UPLOAD_CHECK_FILES_MAX } from "../../../chain/documents/records.ts";
import { createArgumentError } from "../errors.ts";
import type { ReadOptions } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { TimeLimit } from "../request/timeLimit.ts";
import { isTestRoot } from "./testFileRoots.ts";

/** Longest time for which a silent node delays a call, ms. */
const CHECK_TIMEOUT_MS = 2_000;
const ANSWER_MAX_BYTES = 2 ** 20;

export interface NamedFile {
  readonly id: string;
  readonly by: string;
  readonly root: string;
}

interface Answer {
  readonly node: string;
  readonly missing: readonly { readonly root: string; readonly id: string; readonly holders: readonly string[] }[];
}

const isAnswer = objectWith<Answer>({
  node: isText,
  missing: listOf(objectWith<Answer["missing"][number]>({ id: isText, root: isText, holders: listOf(isText) })),
});

/** Lists the files of the references and grants in operations that JSON can encode, except those of tests. */
export function listNamedFiles(operations: unknown): NamedFile[] {
  const files: NamedFile[] = [];
  const collect = (_: string, value: unknown): unknown => {
    if (!isObject(value)) return value;
    const { document, id = document, by } = value;
    for (const name of ["body", "key"] as const) {
      const { root } = Object(value[name]) as { readonly root?: unknown };
      if (isText(id) && isText(by) && isText(root) && !isTestRoot(root, name, value)) files.push({ id, by, root });
    }
    return value;
  };
  // A replacer is slow, and few calls have a document.
  if (JSON.stringify(operations).includes('"root":')) JSON.stringify(operations, collect);
  return files;
}

/**
 * Asks all of the client's nodes for these files. An upload lies on one holder, so it is gone only if every holder of
 * its sender says so. Without that certainty the call goes on.
 * @param isRepeated whether the call's idempotency key is used. Such a call attaches nothing, and is owed the first outcome
 * @throws ClientError INVALID_ARGUMENT with the `nodeCode` DOCUMENT_MISSING
 */
export async function requireUploads(
  files: readonly NamedFile[],
  { timeoutMs = Infinity, signal }: ReadOptions,
  caller: HttpCaller,
  isRepeated: (options: ReadOptions) => Promise<boolean>,
): Promise<void> {
  // The check and the lookup of the key together leave half of the call's time.
  const stepMs = Math.min(CHECK_TIMEOUT_MS, timeoutMs / 4);
  const limit = new TimeLimit(stepMs, signal, caller.platform);
  try {
    for (let at = 0; at < files.length; at += UPLOAD_CHECK_FILES_MAX) {
      const some = files.slice(at, at + UPLOAD_CHECK_FILES_MAX);
      const answers = await askNodes(some, limit.signal, caller);
      const gone = some.find((file) => isGone(file, answers));
      if (gone === undefined) continue;
      if (await isRepeated({ timeoutMs: stepMs, signal }).catch(() => true)) return;
      const message = `the upload of ${gone.id} has expired or was discarded; upload the file again. Nothing was sent`;
      throw createArgumentError(message, { nodeCode: "DOCUMENT_MISSING" });
    }
  } finally {
    limit.end();
  }
}

/** Collects the answers of the nodes, until one has all files. */
function askNodes(files: readonly NamedFile[], signal: AbortSignal, caller: HttpCaller): Promise<readonly Answer[]> {
  const body = JSON.stringify({ files });
  const limits = { timeoutMs: CHECK_TIMEOUT_MS, maxBytes: ANSWER_MAX_BYTES, signal };
  const request = { path: "/v1/documents/check", method: "POST", body, contentType: "application/json" } as const;
  const answers: Answer[] = [];
  return new Promise((resolve) => {
    const asked = caller.nodes.all.map(async (node) => {
      const response = await caller.exchange(node, { ...request, ...limits });
      const answer = response.kind === "answer" && parseJson(response.text);
      if (!isAnswer(answer)) return;
      answers.push(answer);
      if (answer.missing.length === 0) resolve(answers);
    });
    void Promise.all(asked).then(() => resolve(answers));
  });
}

function isGone({ id, root }: NamedFile, answers: readonly Answer[]): boolean {
  const entries = answers.map(({ missing }) => missing.find((each) => each.id === id && each.root === root));
  const hasAnswered = (holder: string): boolean => answers.some(({ node }) => node === holder);
  return entries.length > 0 && entries.every((each) => each?.holders.length && each.holders.every(hasAnswered));
}
