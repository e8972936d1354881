/** Serializes the values in which a pinned state differs from state.db, so that they can be sent to another thread. */
import type { StateView } from "../../../chain/execution/application.ts";
import { skipReservedKey } from "../../../chain/stateReads.ts";
import { State, type StateChange } from "../../../chain/state/state.ts";
import { Packer, Unpacker } from "../../storage/packing.ts";

const LENGTH_BYTES = 4;

export function countPackedBytes({ key, value }: StateChange): number {
  return 2 * LENGTH_BYTES + key.length + (value?.length ?? 0);
}

export function packValues(values: readonly StateChange[]): ArrayBuffer {
  const packer = new Packer(values.reduce((sum, each) => sum + countPackedBytes(each), 0));
  for (const { key, value } of values) {
    packer.putLength(key.length);
    packer.putBinaryString(key);
    if (value === null) packer.putAbsentMarker();
    else {
      packer.putLength(value.length);
      packer.putBytes(value);
    }
  }
  return packer.finish();
}

/**
 * Presents a fixed state on top of a database that keeps changing, by overlaying the old values. Each old value is sent
 * before the database overwrites it, so a read is retried if new values arrived during it.
 * @param receive returns the next packed values; undefined if there are none yet
 */
export function overlayValues(database: StateView, receive: () => ArrayBuffer | undefined): StateView {
  const state = new State(database, 0);
  state.beginBlock(1);
  const applyReceived = (): boolean => {
    let hasReceived = false;
    for (let packed = receive(); packed !== undefined; packed = receive()) {
      hasReceived = true;
      for (const values = new Unpacker(packed); !values.isAtEnd;) {
        const key = values.readBytes(values.readLength()).toString("latin1");
        const length = values.readOptionalLength();
        if (length === undefined) state.delete(key);
        else state.put(key, values.readBytes(length));
      }
    }
    return hasReceived;
  };
  const readExactly = <T>(read: () => T): T => {
    for (;;) {
      const found = read();
      if (!applyReceived()) return found;
    }
  };
  return {
    get: (key) => readExactly(() => state.get(key)),
    range: (start, ...rest) => readExactly(() => state.range(skipReservedKey(start), ...rest)),
  };
}
