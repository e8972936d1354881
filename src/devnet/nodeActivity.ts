/**
 * Reports the activity of a node that is used to develop an application: its transactions, and the errors that it logs.
 */
import { readFileSync, readSync, statSync } from "node:fs";
import type { BlockAnswer } from "../client/responseGuards.ts";
import { CairnClient } from "../client/index.ts";
import { openDescriptor } from "../system/descriptor.ts";

export type Activity =
  /** An error that the application threw, or a report that executing a transaction twice gave different results. */
  | { readonly kind: "error"; readonly text: string }
  /** A probable mistake that does not fail its transaction. */
  | { readonly kind: "warning"; readonly text: string }
  | {
      readonly kind: "transaction";
      readonly operations: unknown;
      readonly receipt: NonNullable<BlockAnswer["receipts"]>[number] | undefined;
      readonly author: string | undefined;
      /** The author's name in the application, if it has one. */
      readonly authorName: string | undefined;
    };

/**
 * Returns the transactions that become irreversible from then on, each after the errors logged so far. They end when the
 * node stops. The caller announces the node afterwards, so that no write comes before the first block that is watched.
 */
export async function watchNodeActivity(
  url: string,
  logFile: string,
  signal: AbortSignal,
  skipsLogged: boolean,
): Promise<AsyncGenerator<Activity>> {
  const client = new CairnClient(url);
  const skipped = skipsLogged ? statSync(logFile).size : 0;
  const status = await client.status({ signal }).catch(() => undefined);
  return listActivity(client, { from: (status?.irreversible.height ?? 0) + 1, signal }, logFile, skipped);
}

/** @param skipped the number of bytes with which the log begins, and that are of no interest */
async function* listActivity(
  client: CairnClient,
  { from, signal }: { readonly from: number; readonly signal: AbortSignal },
  logFile: string,
  skipped: number,
): AsyncGenerator<Activity> {
  const names = new Map<string, string | undefined>();
  /** Looks up an author's name, cached so that the node is asked only once per author and block. */
  const fetchAuthorName = async (author: string, id: string): Promise<string | undefined> => {
    if (!names.has(author)) {
      const state = await client.transaction(id, { signal }).catch(() => undefined);
      names.set(author, state !== undefined && "authorName" in state ? state.authorName : undefined);
    }
    return names.get(author);
  };
  using opened = openDescriptor(logFile, "r");
  try {
    readSync(opened.fd, Buffer.alloc(skipped), 0, skipped, null);
    for await (const { transactions = [], receipts } of client.stream({ from, signal })) {
      names.clear();
      const written = readFileSync(opened.fd, "utf8"); // Reads only the text appended since the last read.
      for (const [, text = ""] of written.matchAll(/ error \[application\] (.*)/g)) yield { kind: "error", text };
      // Each transaction is executed twice, so the log repeats its warnings.
      for (const text of new Set(written.match(/(?<=\[application\] )warning: .*/g))) yield { kind: "warning", text };
      for (const [i, { id, operations, author }] of transactions.entries()) {
        const authorName = author === undefined ? undefined : await fetchAuthorName(author, id);
        yield { kind: "transaction", operations, receipt: receipts?.[i], author, authorName };
      }
    }
  } catch {
    // the node stops
  }
}
