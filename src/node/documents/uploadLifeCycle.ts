/** Lists, discards and expires the uploads of a node's store, by the rules of `uploadRetention.ts`. */
import { setImmediate } from "node:timers/promises";
import { isDocumentId, type PendingOperation } from "../../../chain/documents/records.ts";
import type { DocumentsView } from "../../../consensus/documents/types.ts";
import { findExpiredUploads, findPendingOperations, isAttached } from "../../../consensus/documents/uploadRetention.ts";
import type { listUploadsRoute } from "../../api/documents/routes.ts";
import type { RouteAnswer } from "../../api/route.ts";
import type { DocumentStore } from "../../storage/documents/documentStore.ts";
import { DocumentRefusal } from "../../storage/documents/folder.ts";

/** Number of uploads in a page of the list. Each page costs a search of the pending operations. */
const PAGE_UPLOADS = 2_000;

export interface UploadHost {
  readonly getView: () => DocumentsView;
  /** Asks the application, which alone knows whether an upgrade or a change of accounts has ended a request. */
  readonly hasRequestEnded: (request: string) => boolean;
}

export class UploadLifeCycle {
  readonly #store: DocumentStore;
  readonly #host: UploadHost;

  constructor(store: DocumentStore, host: UploadHost) {
    this.#store = store;
    this.#host = host;
  }

  /** Lists an organisation's uploads in the order of their ids. The finished files of a document count as one. */
  async list(organisation: string, after: string): Promise<RouteAnswer<typeof listUploadsRoute>> {
    const view = this.#host.getView();
    const { finished, unfinished } = await this.#store.listUploads();
    const own = [...finished, ...unfinished].filter((each) => each.organisation === organisation && each.id > after);
    const ids = [...new Set(own.map(({ id }) => id))].sort().slice(0, PAGE_UPLOADS);
    const named = await this.#runSearch(
      findPendingOperations(
        view,
        own.filter((each) => "root" in each),
      ),
    );
    const groups = Map.groupBy(own, ({ id }) => id);
    const uploads = ids.flatMap((id) => {
      const files = (groups.get(id) ?? []).filter((each) => !("root" in each && isAttached(view.readState(), each)));
      if (files.length === 0) return [];
      const [operation] = files.flatMap((each) => ("root" in each && named.get(each)) || []);
      const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
      if (operation !== undefined)
        return { id, state: "named" as const, bytes, namedBy: { kind: operation.kind, name: operation.name } };
      const expiresAt = files.reduce((first, file) => Math.min(first, file.expiresAt), Infinity);
      return { id, state: isDocumentId(id) ? ("finished" as const) : ("unfinished" as const), bytes, expiresAt };
    });
    return { uploads, next: ids[PAGE_UPLOADS - 1] ?? null };
  }

  /**
   * Deletes an organisation's finished uploads of a document. Rejects if an operation may still attach one of them.
   * @returns whether there were any
   */
  async discard(organisation: string, id: string): Promise<boolean> {
    const view = this.#host.getView();
    const { finished } = await this.#store.listUploads();
    const own = finished.filter((each) => each.organisation === organisation && each.id === id);
    const named = await this.#runSearch(findPendingOperations(view, own));
    for (const operation of new Set([...named.values()].flat())) {
      if (this.#forbidsDiscarding(operation, organisation)) throw createInUseRefusal(operation);
      await this.#pause();
    }
    const unattached = own.filter((each) => !isAttached(view.readState(), each));
    await this.#store.deleteUploads(unattached);
    return unattached.length > 0;
  }

  async expire(time: number): Promise<void> {
    const { finished } = await this.#store.listUploads();
    await this.#store.deleteUploads(await this.#runSearch(findExpiredUploads(this.#host.getView(), finished, time)));
  }

  /** References are public, so a request that the owner can neither withdraw nor decline must not bind it. */
  #forbidsDiscarding(operation: PendingOperation, owner: string): boolean {
    if (operation.kind !== "request") return true;
    return operation.parties.includes(owner) && !this.#host.hasRequestEnded(operation.name);
  }

  async #runSearch<T>(search: Generator<void, T, undefined>): Promise<T> {
    for (; ; await this.#pause()) {
      const step = search.next();
      if (step.done) return step.value;
    }
  }

  /** Lets the replica run. Rejects if the node has stopped meanwhile, because its state is closed then. */
  async #pause(): Promise<void> {
    await setImmediate();
    this.#store.requireOpen();
  }
}

function createInUseRefusal({ kind, name }: PendingOperation): DocumentRefusal {
  const remedy = kind === "request" ? "withdraw or decline it" : "have an operation cancel it";
  return new DocumentRefusal("UPLOAD_IN_USE", `the ${kind} ${name} may still attach this upload; ${remedy} first`);
}
