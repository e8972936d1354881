/**
 * Rehearses the rewriting of entries before a migration's switch. The code of the phase "converting" runs with all its
 * writes redirected to one scratch key. So an entry that exceeds a limit fails while the old version can still serve.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { StateAccess } from "../../../chain/execution/application.ts";
import { toHistoryName } from "../history/entryVersions.ts";
import { toDeferredVersionsKey } from "../history/pendingVersions.ts";
import { toCountKey } from "../indexes.ts";
import { type CollectionChange, needsEntryRewrite } from "./collectionChanges.ts";
import { rewriteEntry } from "./convertingPhase.ts";

const LARGEST = Number.MAX_SAFE_INTEGER;
/** Stands in for the block of the switch, which is unknown yet and has no longer numbers. */
const LATEST_SWITCH = utf8(JSON.stringify({ height: LARGEST, time: LARGEST, version: LARGEST }));

export class RewriteRehearsal {
  readonly #state: StateAccess;
  readonly #change: CollectionChange;
  readonly #redirected: StateAccess;
  #scratchKey = "";

  constructor(state: StateAccess, change: CollectionChange) {
    this.#state = state;
    this.#change = change;
    const deferralKey = toDeferredVersionsKey(change.name);
    this.#redirected = {
      get: (key) => state.get(key) ?? (key === deferralKey ? LATEST_SWITCH : undefined),
      range: (...bounds) => state.range(...bounds),
      put: (_, value) => state.put(this.#scratchKey, value),
      delete: () => state.delete(this.#scratchKey),
    };
  }

  /** @param value the entry in the new format */
  rehearse(key: string, value: Uint8Array): void {
    const change = this.#change;
    if (!needsEntryRewrite(change)) return;
    // The scratch key of versions lies in the history, where their limits apply.
    this.#scratchKey ||= toCountKey(change.addsVersions ? toHistoryName(change.name) : change.name, "_try", key);
    rewriteEntry(this.#redirected, change, key, value);
  }

  end(): void {
    if (this.#scratchKey) this.#state.delete(this.#scratchKey);
  }
}
