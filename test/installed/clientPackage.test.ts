/** The package cairn-ledger-client, installed outside the checkout: alone, and beside cairn-ledger. */
// @module-tag release
import { cpSync, globSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { rolldown } from "rolldown";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { applicationOf, BACK_END, BOTH_PACKAGES, BOTH_UNDER_JEST, TYPED_CLIENT } from "./clientPrograms.ts";
import { installDirectory, INSTALLS_WITHIN_MS, REPOSITORY, type Running, Shell } from "./user.ts";

const NAME = "cairn-ledger-client";
const BUILT = join(REPOSITORY, "dist", "client");
const JEST = "npx --yes jest@30 --runInBand --testTimeout=120000";
const TSC = `node '${REPOSITORY}/node_modules/typescript/bin/tsc' --noEmit --skipDefaultLibCheck --strict --target es2023`;
const manifest = JSON.parse(readFileSync(join(BUILT, "package.json"), "utf8"));
const specifiers = Object.keys(manifest.exports)
  .filter((path) => path !== "./package.json")
  .map((path) => posix.join(NAME, path));
const withoutReact = specifiers.filter((name) => !name.endsWith("/react"));

function write({ dir }: Shell, files: Record<string, string | object>): void {
  for (const [file, content] of Object.entries(files))
    writeFileSync(join(dir, file), typeof content === "string" ? content : JSON.stringify(content));
}

function makeProject(fields: object = {}): Shell {
  const project = new Shell(installDirectory(), [dirname(process.execPath)]);
  write(project, { "package.json": { private: true, ...fields } });
  return project;
}

/** Makes a project with an application that imports the small package. */
function makeApplicationProject(fields: object): Shell {
  const project = makeProject({ type: "module", ...fields });
  cpSync(BUILT, join(project.dir, "node_modules", NAME), { recursive: true });
  for (const name of ["zod", "@types"])
    symlinkSync(join(REPOSITORY, "node_modules", name), join(project.dir, "node_modules", name));
  write(project, { "small.ts": applicationOf(NAME) });
  return project;
}

describe("The small package alone", { timeout: INSTALLS_WITHIN_MS }, () => {
  const initialState = { organisations: { north: { title: "North", admins: { ann: "@ann", bob: "@bob" } } } };
  const author = makeApplicationProject({
    cairn: { application: "./small.ts", devKeys: ["ann", "bob"], initialState },
  });
  const tarball = join(author.dir, `${NAME}-${manifest.version}.tgz`);
  let node: Running;
  let port: number;

  beforeAll(async () => {
    await author.run(`npm pack '${BUILT}'`);
    port = await reservePorts();
    node = author.start(`node '${CAIRN}' dev --base-port ${port}`);
    await node.says("ready http");
  });
  afterAll(() => node?.stop());

  test.each(["npm install", "npx --yes pnpm@12 add"])(
    "After `%s` it is small, and serves a back end under Jest",
    async (install) => {
      const project = makeProject();
      await project.run(`${install} '${tarball}'`);
      expect(Number.parseInt(await project.run("du -sk node_modules")) * 1024).toBeLessThan(10_000_000);
      const installed = realpathSync(join(project.dir, "node_modules", NAME));
      expect(globSync("*", { cwd: dirname(installed) })).toEqual([NAME]);
      expect(globSync("**/*.{node,gyp,wasm}", { cwd: installed })).toEqual([]);
      expect(manifest).not.toHaveProperty("scripts");

      const [url, closedUrl] = [1, 9].map((offset) => `http://127.0.0.1:${port + offset}`);
      write(project, {
        "given.json": { url, closedUrl, keyFile: join(author.dir, "ann.key"), specifiers: withoutReact },
        "backEnd.test.js": BACK_END,
        "imports.mjs": withoutReact.map((name) => `import "${name}";`).join("\n"),
      });
      await project.run(`node imports.mjs; ${JEST}`);
    },
  );

  test.each(["nodenext", "preserve"])("Its types need no other package under the module setting %s", async (module) => {
    const project = makeProject();
    cpSync(BUILT, join(project.dir, "node_modules", NAME), { recursive: true });
    const program = TYPED_CLIENT + specifiers.map((name, at) => `export * as entry${at} from "${name}";`).join("\n");
    write(project, { "a.mts": program, "a.cts": program });
    await project.run(`${TSC} --module ${module} a.mts a.cts`);
  });

  test("Its application is packed to the same bytes as one that imports cairn-ledger", async () => {
    const other = makeApplicationProject({});
    write(other, { "small.ts": applicationOf("cairn-ledger") });
    const pack = `node '${CAIRN}' pack small.ts --out a.cairn >&2; cksum a.cairn`;
    expect(await author.run(pack)).toBe(await other.run(pack));
  });

  test("A bundler for browsers finds nothing of Node.js in it", async () => {
    const input = withoutReact.filter((name) => !name.endsWith("/keys"));
    const build = await rolldown({ cwd: author.dir, input, platform: "browser", tsconfig: false });
    const { output } = await build.generate({ minify: true });
    await build.close();
    expect(output.flatMap(({ code }) => code.match(/["`]node:\w+|sodium-native/g) ?? [])).toEqual([]);
  });
});

test("Both packages have the same types, errors and application library", { timeout: INSTALLS_WITHIN_MS }, async () => {
  // Jest transforms no installed package, but would transform the linked checkout.
  const project = makeApplicationProject({ jest: { transform: {} } });
  symlinkSync(REPOSITORY, join(project.dir, "node_modules", "cairn-ledger"));
  write(project, {
    "mixed.ts": applicationOf(NAME, "cairn-ledger"),
    "both.ts": BOTH_PACKAGES,
    "both.test.cjs": BOTH_UNDER_JEST,
  });
  await project.run(`${TSC} --module nodenext --types node --skipLibCheck --allowImportingTsExtensions both.ts`);
  await project.run(`${JEST}; node both.ts`);
});
