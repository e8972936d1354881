/**
 * Patches bugs in the QuickJS binary that JavaScript cannot work around. The chain's rules pin the hash of the result.
 */
import { FIRST_RUNTIME, NEWEST_RUNTIME, type Runtime } from "../../../chain/execution/runtimes.ts";
import { OP, SECTION, WasmSections, prefixWithSize } from "./wasmFormat.ts";

/**
 * `js_bigint_float64_cmp` ignores the sign if the exponents differ, so that `-5n < -100.5` is true. The patch lets the sign, in
 * local 3, flip the condition of `exponent < other ? -1 : 1`.
 */
const BIGINT_COMPARISON = {
  functions: new Map<Runtime, number>([
    [FIRST_RUNTIME, 358],
    [NEWEST_RUNTIME, 373],
  ]),
  after: Buffer.of(OP.i32Const, 0x7f, OP.i32Const, 1, OP.localGet, 0, OP.localGet, 2, OP.lessSigned),
  insert: [OP.localGet, 3, OP.xor],
};

export function applyPatches(binary: Uint8Array, runtime: Runtime): Uint8Array {
  const sections = new WasmSections(binary);
  const { after, insert } = BIGINT_COMPARISON;
  const bodies = sections.read(SECTION.code, (reader, index) => {
    const body = reader.take();
    if (index !== BIGINT_COMPARISON.functions.get(runtime)) return body;
    const at = Buffer.from(body).indexOf(after) + after.length;
    return [body.subarray(0, at), insert, body.subarray(at)];
  });
  sections.replace(SECTION.code, bodies.map(prefixWithSize));
  return sections.encode();
}
