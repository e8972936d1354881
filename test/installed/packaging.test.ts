/** The unit for systemd and the container file, tested as far as this machine allows. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { CAIRN, poll } from "../../tools/network/processes.ts";
import { reserveAddress, scratchDirectory } from "../fixtures/resources.ts";

const LISTEN = await reserveAddress();
const HTTP = await reserveAddress();
const packaging = (file: string): string => fileURLToPath(new URL(`../../packaging/${file}`, import.meta.url));
const isThere = (program: string, ...args: string[]): boolean => spawnSync(program, args).status === 0;
const NAMESPACES = ["-rpf", "--mount-proc", "--kill-child"];

test.skipIf(!isThere("systemd-analyze", "--version"))("systemd accepts the unit files", () => {
  const units = ["cairn.service", "cairn@.service", "cairn-gateway.service"].map(packaging);
  const { status, stderr } = spawnSync("systemd-analyze", ["verify", ...units], { encoding: "utf8" });
  expect([status, stderr]).toEqual([0, ""]);
});

test("The template unit differs from the plain unit only in its directory", () => {
  const read = (file: string): string =>
    readFileSync(packaging(file), "utf8").replaceAll(/^(#|Description=|Slice=).*\n/gm, "");
  expect(read("cairn@.service")).toBe(
    read("cairn.service").replaceAll(/(StateDirectory=|\/var\/lib\/)cairn/g, "$&-%i"),
  );
});

/** Returns the words of an instruction of the container file, with another path for its volume. */
function instruction(name: string, volume: string): string[] {
  const line = new RegExp(`^${name}.*?(\\[.*\\])$`, "m").exec(readFileSync(packaging("Containerfile"), "utf8"))?.[1];
  return (JSON.parse(line ?? "[]") as string[]).map((word) => (word === "/data" ? volume : word));
}

test.skipIf(!isThere("unshare", ...NAMESPACES, "true"))(
  "the container's command runs as process 1, is found healthy, and stops at SIGTERM",
  async () => {
    const dir = scratchDirectory();
    const data = join(dir, "data");
    const node = (...words: readonly string[]): string[] => [process.execPath, CAIRN, ...words];
    const run = ([program, ...args]: string[], env = process.env) =>
      spawnSync(program!, args, { encoding: "utf8", env });
    let container: ChildProcess | undefined;
    try {
      expect(run(node("init", data, "--listen", LISTEN, "--http", HTTP)).status).toBe(0);
      const [entry, ...command] = [...instruction("ENTRYPOINT", data), ...instruction("CMD", data)];
      expect(entry).toBe("cairn");
      container = spawn("unshare", [...NAMESPACES, ...node(...command)], { stdio: "ignore" });
      const [, ...health] = instruction("HEALTHCHECK", data);
      const env = { ...process.env, CAIRN_URL: `http://${HTTP}` };
      await poll("healthy", 60_000, async () => (run(node(...health), env).status === 0 ? true : undefined));
      const first = spawnSync("pgrep", ["-P", String(container.pid)], { encoding: "utf8" }).stdout.trim();
      process.kill(Number(first), "SIGTERM");
      expect(await once(container, "exit")).toEqual([0, null]);
    } finally {
      container?.kill("SIGKILL");
      rmSync(dir, { recursive: true, force: true });
    }
  },
);
