/** Packed applications that need no bundler and no build. */
import { encodePackedFile, type Packed } from "../../../src/runtime/loading/packedFile.ts";

/**
 * An application "toy" that stores each payload, followed by `mark`.
 * @param first statements that run when the file is evaluated
 * @param checked expression that `check` returns
 */
export function packedToy(version: number, mark = 0, first = "", checked = "{ ok: true }"): Packed {
  const text = `${first}
export default {
  name: "toy",
  version: ${version},
  initialize() {},
  check: () => (${checked}),
  execute(payload, state) {
    state.put("last", Uint8Array.of(...payload, ${mark}));
    return Uint8Array.of(${mark});
  },
};`;
  const packed = encodePackedFile({
    name: "toy",
    version,
    isIsolated: false,
    entry: "toy.js",
    modules: [{ path: "toy.js", imports: {}, text }],
  });
  if (!packed.ok) throw new Error(packed.error);
  return packed.value;
}

/**
 * An isolated "toy" that answers the node's calls itself, without the library. Each receipt has `mark` as its result.
 * @param first statements that run when the file is loaded
 */
export function isolatedToy(
  version: number,
  mark: number,
  operations: readonly string[] = ["add"],
  first = "",
): Packed {
  const answers = {
    outline: { name: "toy", version, screens: false },
    migrate: true,
    describe: {
      operations: Object.fromEntries(operations.map((name) => [name, {}])),
      queries: {},
      collections: [`notes${version}`],
      keyNames: {},
    },
    check: { ok: true },
    trim: null,
    execute: { ok: true, result: mark },
  };
  const text = `${first}
const answers = ${JSON.stringify(answers)};
globalThis.cairnGuest = (kind) => "+" + (JSON.stringify(answers[kind]) ?? "");`;
  const modules = [{ path: "toy.js", imports: {}, text }];
  const packed = encodePackedFile({ name: "toy", version, isIsolated: true, entry: "toy.js", modules });
  if (!packed.ok) throw new Error(packed.error);
  return packed.value;
}
