/** A built checkout of any release, as its users reach it: by its command, its exports and its nodes. */
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { killOnExit, NodeProcess, poll } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

export const TOKEN = "the-token-of-all-nodes-in-the-table";
export const AUTHORIZATION = { authorization: `Bearer ${TOKEN}` };
export const SETUP_MS = 120_000;

const APPLICATION = `import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";

const seat = z.object({ seat: z.string() });
const check = (seat) => void (seat === "taken" && fail("TAKEN", "the seat is taken"));

export default application("shop", { seats: collection().versioned(), flags: collection(), booked: event() })
  .admit((_, { flags }) => void (flags.has("closed") && fail("CLOSED", "the shop is closed")))
  .operation("close", z.object({}), (_, { flags }) => void flags.set("closed", true))
  .operation("book", seat, ({ seat }, { seats, booked }) => (check(seat), seats.set(seat, 1), booked(seat), seat))
  .query("booked", seat, ({ seat }, { seats }) => (check(seat), seats.has(seat)));
`;

export class Checkout {
  readonly dir = scratchDirectory();
  readonly #root: string;
  readonly #nodes: NodeProcess[] = [];

  constructor(root: string) {
    this.#root = root;
  }

  /** Packs an application as `shop.cairn`, and makes the callers' key `ann.key`. */
  async prepare(source = APPLICATION): Promise<void> {
    mkdirSync(join(this.dir, "node_modules"));
    symlinkSync(this.#root, join(this.dir, "node_modules/cairn-ledger"));
    symlinkSync(join(this.#root, "node_modules/zod"), join(this.dir, "node_modules/zod"));
    writeFileSync(join(this.dir, "package.json"), '{"type": "module"}');
    writeFileSync(join(this.dir, "shop.js"), source);
    await this.must("pack ./shop.js --out shop.cairn");
    await this.must("keys generate ann.key");
  }

  /** Imports an export of the package, such as "./client". */
  load(name: string) {
    const { exports } = JSON.parse(readFileSync(join(this.#root, "package.json"), "utf8"));
    return import(pathToFileURL(join(this.#root, exports[name].default)).href);
  }

  /** Runs a command, whose words have no spaces. */
  run(line: string): Promise<{ status: number | string; out: string; err: string }> {
    return new Promise((resolve) => {
      const words = [join(this.#root, "bin/cairn.js"), ...line.split(" ")];
      const child = execFile(process.execPath, words, { cwd: this.dir }, (error, out, err) =>
        resolve({ status: error === null ? 0 : (error.code ?? error.signal), out, err }),
      );
      killOnExit(child, () => child.kill("SIGKILL"));
      child.stdin.end();
    });
  }

  async must(line: string): Promise<void> {
    const { status, err } = await this.run(line);
    if (status !== 0) throw new Error(`cairn ${line} ends with ${status}: ${err}`);
  }

  /** Makes a member's directory. Its peers dial `port`, and it serves HTTP on the next one. */
  async makeMember(name: string): Promise<NodeProcess & { port: number }> {
    const port = await reservePorts(3);
    await this.must(`member ${name} --address 127.0.0.1:${port}`);
    const node = new NodeProcess({ name, dir: join(this.dir, name), url: `http://127.0.0.1:${port + 1}` });
    this.#nodes.push(node);
    return Object.assign(node, { port });
  }

  /** Founds a private BFT chain with isolated code, and with the defaults of the release. Starts no node. */
  async found(producers: string[], follower?: string, flags = "") {
    const nodes = [];
    for (const name of [...producers, follower ?? []].flat()) nodes.push(await this.makeMember(name));
    const toFile = (name: string): string => `${name}/${name}.member.json`;
    const genesis = `${producers[0]}.json`;
    await this.must(
      `found ${producers.map(toFile).join(" ")} --name shop --application shop.cairn --out ${genesis}${flags}`,
    );
    for (const name of producers) await this.must(`join ${name} ${genesis} --yes`);
    if (follower !== undefined) {
      await this.must(`join ${follower} ${genesis} --follower --yes`);
      await this.must(`followers admit ${producers[0]} ${toFile(follower)}`);
    }
    return nodes;
  }

  /** Starts a node that needs {@link TOKEN} for everything. */
  async launch(node: NodeProcess, ...settings: string[]): Promise<void> {
    const all = [`http.token=${TOKEN}`, "http.readWithoutToken=false", ...settings];
    await node.start(["--with-parent", ...all.flatMap((each) => ["--set", each])], join(this.#root, "bin/cairn.js"));
  }

  /** Launches a node, and waits until it is ready. */
  async start(node: NodeProcess, ...settings: string[]): Promise<void> {
    await this.launch(node, ...settings);
    const isReady = async () => (await fetch(`${node.url}/health/ready`)).ok || undefined;
    await poll(`${node.node.name} is ready`, SETUP_MS, isReady, 500);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.stop("SIGKILL")));
  }
}
