import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import {
  decodeText,
  describeJsonSyntaxError,
  readBytes,
  readLossyText,
  readJson,
  readPackageJson,
  readText,
  readTextChunks,
} from "../../src/system/textFile.ts";
import { parseJsonText } from "../../base/jsonText.ts";
import { formatJsonFile } from "../../src/system/atomicFile.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { encodePackedFile, isPackedFile, normalizeText, readPacked } from "../../src/runtime/loading/packedFile.ts";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { SAVED_FORMS } from "./savedText.ts";

const TEXT = '{"city": "Zürich 🏔"}\n';
const swapped = (bytes: Buffer): Buffer => Buffer.from(bytes).swap16();

describe("Text is read in each encoding that editors write", () => {
  test.each([
    ["UTF-8", Buffer.from(TEXT)],
    ["UTF-8 with a mark", Buffer.from(`\ufeff${TEXT}`)],
    ["UTF-16 of Windows", Buffer.from(`\ufeff${TEXT}`, "utf16le")],
    ["UTF-16, the other way round", swapped(Buffer.from(`\ufeff${TEXT}`, "utf16le"))],
  ])("%s", (_, bytes) => expect(decodeText(bytes)).toBe(TEXT));
});

test("Text in another encoding is refused with its line", () => {
  const windows1252 = Buffer.from("# settings\nname = 'Café'\n", "latin1");
  expect(() => decodeText(windows1252)).toThrow(
    "it is not UTF-8 (line 2); if an editor wrote it, save it as UTF-8 there",
  );
  expect(() => decodeText(Buffer.from([0xff, 0xfe, 0x00]))).toThrow("it is not UTF-8 (line 1)");
  expect([decodeText(Buffer.from("")), decodeText(Buffer.from("1"))]).toEqual(["", "1"]);
});

test("UTF-16 without a byte order mark is refused with that reason, also in a file that is read in pieces", () => {
  const file = join(dir, "unmarked");
  for (const bytes of [Buffer.from("{}", "utf16le"), swapped(Buffer.from("{}", "utf16le"))]) {
    writeFileSync(file, bytes);
    for (const read of [() => readText(file), () => [...readTextChunks(file)]])
      expect(read).toThrow(/UTF-16 without a byte order mark.*save it as UTF-8/);
  }
});

test("The reason why text is not JSON has one line", () => {
  const fault = (text: string): string => {
    try {
      return JSON.parse(text) as never;
    } catch (error) {
      return describeJsonSyntaxError(error);
    }
  };
  expect(fault("```json\n{}\n```")).toMatch(/^is not JSON: Unexpected token '`'.*$/);
});

const dir = scratchDirectory();

test("A file above its limit is refused, also if it has no size or no end", () => {
  const file = join(dir, "large");
  writeFileSync(file, "12345");
  expect(readBytes(file, 5).toString()).toBe("12345");
  truncateSync(file, 2 ** 33);
  expect(() => readBytes(file, 5)).toThrow("it is larger than 5 bytes");
  if (process.platform !== "win32") expect(() => readBytes("/dev/zero", 200_000)).toThrow("larger than 200000 bytes");
});

test("A name that an object has twice is refused with both lines, however it is spelled", () => {
  const file = join(dir, "twice.json");
  writeFileSync(file, '\ufeff{"a": {\n"north": {"x": 1},\n"south": {"x": 1},\n"n\\u006frth" : 2}}', "utf16le");
  expect(() => readJson(file)).toThrow(`${file} has the name "north" twice, in lines 2 and 4`);
});

test("Equal names in different objects, and text that looks like a name, are no repetition", () => {
  const value = { a: [{ a: 1 }, { a: '"a":{\\' }], b: "a", "a\\": { b: "}" } };
  expect(parseJsonText(JSON.stringify(value))).toEqual(value);
});

test("JSON is indented only if it stays within the limit of its reader", () => {
  expect(formatJsonFile([1, 2], 100)).toBe("[\n  1,\n  2\n]\n");
  expect(formatJsonFile([1, 2], 6)).toBe("[1,2]\n");
  expect(() => formatJsonFile([1, 2], 5)).toThrow("it is larger than 5 bytes");
});

test("A package.json may repeat comments, and any name unless it has settings for Cairn", () => {
  const read = (text: string): unknown => {
    writeFileSync(join(dir, "package.json"), text);
    return readPackageJson(join(dir, "package.json"));
  };
  expect(read('{"main": "a", "main": "b"}')).toEqual({ main: "b" });
  expect(read('{"//": "a", "//": "b", "cairn": {}}')).toMatchObject({ cairn: {} });
  expect(() => read('{"cairn": {"keys": {"ann": "1", "ann": "2"}}}')).toThrow('has the name "ann" twice');
});

test.each(SAVED_FORMS)("Source files and packed applications are read when they are saved as %s", (_, save) => {
  const file = join(scratchDirectory(), "code");
  const modules = [{ path: "a.js", imports: {}, text: "export default 'ü';\n" }];
  writeFileSync(file, save(modules[0]!.text));
  expect(normalizeText(readLossyText(file))).toBe(modules[0]!.text);
  expect(isPackedFile(file)).toBe(false);
  const packed = unwrapOrFail(encodePackedFile({ name: "a", version: 1, entry: "a.js", isIsolated: false, modules }));
  writeFileSync(file, save(Buffer.from(packed.bytes).toString()));
  expect([isPackedFile(file), unwrapOrFail(readPacked(file)).code]).toEqual([true, packed.code]);
});
