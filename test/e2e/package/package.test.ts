// What package.json promises to those who import the package: each path is made by the build, and the node can be
// embedded.

import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { GENERATED } from "../../../scripts/generate.mjs";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const read = (file: string): string => readFileSync(join(REPOSITORY, file), "utf8");

type Exported = string | Readonly<Record<string, string>>;

/** The source that the build makes a file of; the browser's bundles are entries of scripts/build-browser.mjs. */
function sourceOf(built: string): string | undefined {
  const compiled = /^\.\/dist\/(src\/.+?)(?:\.d\.ts|\.js)$/.exec(built);
  if (compiled !== null) return `${compiled[1]}.ts`;
  const bundle = /^\.\/dist\/browser\/(\w+)\.js$/.exec(built);
  if (bundle === null) return built;
  return new RegExp(`^  ${bundle[1]}: "(.+)",$`, "m").exec(read("scripts/build-browser.mjs"))?.[1];
}

describe("exports of package.json", () => {
  const { exports } = JSON.parse(read("package.json")) as { readonly exports: Readonly<Record<string, Exported>> };
  const paths = Object.entries(exports).flatMap(([name, to]) =>
    (typeof to === "string" ? [to] : Object.values(to)).map((path) => [name, path] as const),
  );

  test.each(paths)("%s: the build makes %s", (_, path) => {
    expect(existsSync(join(REPOSITORY, sourceOf(path) ?? "no source"))).toBe(true);
  });

  test("have types under the module setting commonjs of ts-jest, which does not read exports", () => {
    const types = paths.filter(([name, path]) => name !== "." && path.endsWith(".d.ts"));
    const expected = Object.fromEntries(types.map(([name, path]) => [name.slice(2), [path]]));
    expect(JSON.parse(read("package.json")).typesVersions).toEqual({ "*": expected });
  });

  test("are the node, the clients, and what applications are made and tested with", () => {
    expect(Object.keys(exports)).toEqual([
      ".",
      "./client",
      "./client/light",
      "./client/sealed",
      "./client/documents",
      "./client/react",
      "./keys",
      "./application",
      "./accounts/v1",
      "./accounts/v2",
      "./documents/v1",
      "./chains/v1",
      "./testing",
      "./register",
      "./package.json",
    ]);
  });
});

test("npm run generate has every program that it starts", () => {
  const programs = Object.values(GENERATED).flatMap((each) => each.programs.map(([program]) => program as string));
  expect(programs.filter((program) => !existsSync(join(REPOSITORY, program)))).toEqual([]);
});

describe("the build", () => {
  const files = readdirSync(join(REPOSITORY, "dist"), { recursive: true, encoding: "utf8" });
  const code = files.filter((file) => file.endsWith(".js") && !file.startsWith("browser"));

  test("has the threads and processes that its files start", () => {
    const started = code.flatMap((file) =>
      [...read(join("dist", file)).matchAll(/"(\.\/\w+\.js)", import\.meta\.url/g)].map(([, to]) =>
        join(dirname(file), to!),
      ),
    );
    expect(started.length).toBeGreaterThan(2);
    expect(files).toEqual(expect.arrayContaining(started));
  });

  test("The client's types need no types of Node.js and the HTTP server", () => {
    const packages = new Set<string>();
    const declarations = new Set([join("src", "client", "index.d.ts")]);
    for (const file of declarations) {
      for (const [, from = ""] of read(join("dist", file)).matchAll(/^(?:im|ex)port .* from "(.+)";$/gm)) {
        if (from.startsWith(".")) declarations.add(join(dirname(file), from.replace(/\.[jt]s$/, ".d.ts")));
        else packages.add(from);
      }
    }
    expect(declarations.size).toBeGreaterThan(10);
    expect([...packages]).toEqual(["zod"]);
  });

  test("has no tools that no command loads", () => {
    expect(code.filter((file) => /^tools\/(contract|inspect|proofs|soak)/.test(file))).toEqual([]);
  });
});

test("a program makes a network and runs a node of it, by the package's face alone", async () => {
  const cairn = await import("../../../src/index.ts");
  const root = scratchDirectory();
  try {
    const made = cairn.createNetwork(root, {
      name: "embedded",
      engine: "raft",
      producers: 1,
      followers: 0,
      basePort: await reservePorts(),
      hosts: ["127.0.0.1"],
      time: Date.now(),
    });
    if (!made.ok) throw new Error(made.error.messages.join("\n"));
    const directory = cairn.readNodeDirectory(made.value[0]!.dir, {
      flags: { "p2p.listen": { flag: "--listen", value: "127.0.0.1:0" } },
    });
    if (!directory.ok) throw new Error(directory.error.messages.join("\n"));
    const { dir, config, genesis, key } = directory.value;
    const onFatal = (error: Error): void => expect.unreachable(error.message);
    const node = await cairn.startNode({ dir, config, genesis, key, log: cairn.SILENT, onFatal });
    expect(node.api.status()).toMatchObject({ chainId: genesis.chainId, name: "embedded" });
    await node.handOver();
    await node.stop();
    expect(cairn.createKvApplication().name).toBe(genesis.application.name);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
});
