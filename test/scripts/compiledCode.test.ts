/** The compiled code of a node, which bin/compiledCode.js keeps for the next start. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";

const KEEPER = fileURLToPath(new URL("../../bin/compiledCode.js", import.meta.url));
const dir = scratchDirectory();
const modules = join(dir, "modules");
const caches = join(dir, "caches");

function write(greeting: string): void {
  mkdirSync(modules, { recursive: true });
  writeFileSync(join(modules, "package.json"), `{"type":"commonjs"}`);
  writeFileSync(
    join(modules, "main.js"),
    `exports.say = () => import("node:os").then(() => require("./word.js").word());`,
  );
  writeFileSync(
    join(modules, "word.js"),
    `exports.word = () => "${greeting} from " + require("path").basename(__filename);`,
  );
}

/** Runs the modules in a process of their own. @returns what they say, and the number of the file that is kept */
function run(): { readonly says: string; readonly kept: number | undefined } {
  const program = `
    import { channel } from "node:diagnostics_channel";
    import { createRequire } from "node:module";
    import { keepCompiledCode } from ${JSON.stringify(KEEPER)};
    keepCompiledCode(${JSON.stringify(modules)}, ${JSON.stringify(caches)});
    console.log(await createRequire(import.meta.url)(${JSON.stringify(join(modules, "main.js"))}).say());
    // A node keeps its code after it has changed a flag of V8.
    const { mock } = await import("node:test");
    mock.timers.enable({ apis: ["setTimeout"] });
    (await import(${JSON.stringify(join(KEEPER, "../heapGrowth.js"))})).limitGrowthSoon("--heap-growing-percent=50");
    mock.timers.runAll();
    channel("cairn.serves").publish();`;
  const says = execFileSync(process.execPath, ["--input-type=module", "-e", program], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "ignore"],
  }).trim();
  const [file] = readdirSync(caches);
  return { says, kept: file === undefined ? undefined : statSync(join(caches, file)).ino };
}

test("A second start takes the kept code, and makes it anew when it is damaged, open to others or outdated", () => {
  write("hello");
  const first = run();
  expect(first.says).toBe("hello from word.js");
  expect(run()).toEqual(first);

  const file = join(caches, readdirSync(caches)[0] as string);
  const damaged = readFileSync(file);
  damaged.writeUInt8(damaged.readUInt8(damaged.length >> 1) ^ 1, damaged.length >> 1);
  writeFileSync(file, damaged);
  const mended = run();
  expect(mended.says).toBe("hello from word.js");
  expect(mended.kept).not.toBe(first.kept);

  chmodSync(file, 0o666);
  const replaced = run();
  expect(replaced.kept).not.toBe(mended.kept);

  write("salve"); // of the same length
  const changed = run();
  expect(changed.says).toBe("salve from word.js");
  expect(changed.kept).not.toBe(replaced.kept);
});

test("Code that cannot be kept leaves no file behind", () => {
  write("hello");
  run();
  const [name = ""] = readdirSync(caches);
  rmSync(join(caches, name));
  mkdirSync(join(caches, name));
  expect(run().says).toBe("hello from word.js");
  expect(readdirSync(caches)).toEqual([name]);
  rmSync(caches, { recursive: true });
});
