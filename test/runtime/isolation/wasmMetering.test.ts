import { expect, it } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { RUNTIMES } from "../../../chain/execution/runtimes.ts";
import { buildRuntime } from "../../../src/runtime/isolation/runtime.ts";
import {
  CHAIN_RESOURCES,
  computeImageStart,
  EXCEEDED_LIMIT,
  MEMORY_BYTES,
  addMetering,
  type MeterExports,
} from "../../../src/runtime/isolation/wasmMetering.ts";
import {
  encodeCode,
  type Code,
  OP,
  SECTION,
  encodeSignedLeb,
  prefixWithSize,
  TYPE,
} from "../../../src/runtime/isolation/wasmFormat.ts";
import { Instance, type Memory, Module, RuntimeError } from "../../../src/runtime/isolation/webAssembly.ts";

const int = (value: number): Code => [OP.i32Const, encodeSignedLeb(value)];

/** Meters a module that exports its memory and one function with this body. */
function metered(...body: Code[]) {
  const name = (text: string): Code => prefixWithSize(Buffer.from(text));
  const binary = encodeCode([
    [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    [
      SECTION.type,
      prefixWithSize([1, TYPE.function, 0, 0]),
      SECTION.import,
      prefixWithSize(0),
      SECTION.function,
      prefixWithSize([1, 0]),
    ],
    [SECTION.memory, prefixWithSize([1, 0, 1]), SECTION.global, prefixWithSize(0)],
    [SECTION.export, prefixWithSize([2, name("run"), 0, 0, name("memory"), 2, 0])],
    [SECTION.code, prefixWithSize([1, prefixWithSize([0, body, OP.end])])],
  ]);
  const exports = new Instance(new Module(addMetering(binary)), {}).exports as MeterExports & {
    run(): void;
    memory: Memory;
  };
  [exports.steps.value, exports.stack.value] = [1_000, 100];
  return exports;
}

it.each(RUNTIMES)("Metering quickjs-wasi $release yields the runtime that the rules list", (runtime) => {
  expect(sha256Hex(buildRuntime(runtime))).toBe(runtime.hash);
});

it.each([
  ["steps", [OP.loop, TYPE.none, OP.br, 0, OP.end]],
  ["steps", [int(0), int(1), int(33_000), OP.miscellaneous, 11, 0]],
  ["stack", [OP.call, 0]],
  ["memory", [int(512), OP.memoryGrow, 0, OP.drop]],
  ["memory", [int(-1), OP.memoryGrow, 0, OP.drop]],
] as const)("A function traps at the limit of %s (%#)", (limit, body) => {
  const exports = metered(body);
  expect(() => exports.run()).toThrow(RuntimeError);
  expect(exports.limit.value).toBe(EXCEEDED_LIMIT[limit]);
});

it("A function that returns from nested blocks releases its stack frame", () => {
  const exports = metered(OP.block, TYPE.none, OP.block, TYPE.none, OP.return, OP.end, OP.call, 0, OP.end);
  exports.run();
  expect([exports.steps.value, exports.stack.value]).toEqual([999, 100]);
});

it.each([
  ["a store that crosses the end of a card", [int(250), OP.i64Const, encodeSignedLeb(-1), 0x37, 0, 3]],
  ["a store into the last card", [int(MEMORY_BYTES - 1), int(1), OP.store8, 0, 0]],
  ["a filled range", [int(255), int(1), int(5_000), OP.miscellaneous, 11, 0]],
])("A reset undoes %s", (_, body) => {
  const exports = metered(body);
  const [memory, image] = [
    Buffer.from(exports.memory.buffer),
    Buffer.from(exports.shadow.buffer, computeImageStart(CHAIN_RESOURCES)),
  ];
  exports.run();
  expect(memory.equals(image)).toBe(false);
  exports.reset();
  expect(memory.equals(image)).toBe(true);
});

it.each([
  ["a vector instruction", [OP.vector, 12]],
  ["a change of a table", [0x26, 0]],
  ["a store into the second memory", [int(0), int(0), OP.store8, 0x40, 1, 0]],
])("A module with %s is refused", (_, body) => {
  expect(() => metered(body)).toThrow(/does not know|only one memory/);
});
