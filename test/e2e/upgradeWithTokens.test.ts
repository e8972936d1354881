/** The chain that users run gets tokens and then this release, by the steps of the changelog, while clients work. */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { RELEASE } from "../../src/node/release.ts";
import { withConsortium } from "../../tools/consortium/consortium.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import type { NodeProcess } from "../../tools/network/processes.ts";
import { previousRelease, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { Machine, readCommands } from "../soak/upgrade.ts";

const WAIT = { timeout: 180_000, interval: 100 };
const REST_MS = 400;

/** A program that writes, reads and follows the chain, with the default options of one release's client. */
class Program {
  readonly failures: string[] = [];
  readonly written: string[] = [];
  readonly streamed: string[] = [];
  readonly heights: number[] = [];
  reads = 0;
  readonly #Client: typeof CairnClient;
  readonly #urls: readonly string[];
  readonly #buyers: OrderWorkload;
  #aborter = new AbortController();
  #running: Promise<unknown> = Promise.resolve();

  constructor(Client: typeof CairnClient, urls: readonly string[], buyers: OrderWorkload) {
    this.#Client = Client;
    this.#urls = urls;
    this.#buyers = buyers;
  }

  start(token?: Record<string, string>): void {
    const client = new this.#Client(this.#urls, { token });
    const { signal } = (this.#aborter = new AbortController());
    const repeat = async (work: () => Promise<unknown>): Promise<void> => {
      for (; !signal.aborted; await sleep(REST_MS)) await work().catch((error) => this.failures.push(String(error)));
    };
    this.#running = Promise.all([
      repeat(() => this.#write(client)),
      repeat(() => client.get("/v1/query/sums").then(() => this.reads++)),
      repeat(() => this.#follow(client, signal).catch((error) => signal.aborted || Promise.reject(error))),
    ]);
  }

  async stop(): Promise<void> {
    this.#aborter.abort();
    await this.#running;
  }

  /** Waits for a further read, and until the stream has brought a further write. */
  async awaitProgress(): Promise<void> {
    const [writes, reads] = [this.written.length, this.reads];
    const hasProgressed = () => this.reads > reads && this.streamed.includes(this.written[writes]);
    await expect.poll(() => hasProgressed() || this.failures.length > 0, WAIT).toBe(true);
    expect(this.failures).toEqual([]);
  }

  async #write(client: CairnClient): Promise<void> {
    const outcome = await client.submit(this.#buyers.signOrder());
    if (outcome.status === "irreversible") this.written.push(outcome.id);
    else this.failures.push(JSON.stringify(outcome));
  }

  async #follow(client: CairnClient, signal: AbortSignal): Promise<void> {
    for await (const { height, transactions } of client.stream({ from: this.heights.length + 1, signal })) {
      this.heights.push(height);
      this.streamed.push(...transactions.map(({ id }) => id));
    }
  }
}

async function fetchHttpStatus({ url }: NodeProcess, path: string, secret?: string): Promise<number> {
  const response = await fetch(url + path, { headers: secret ? { authorization: `Bearer ${secret}` } : {} });
  await response.body?.cancel();
  return response.status;
}

function requireTokens(node: NodeProcess, tokens: readonly string[]): void {
  const file = join(node.node.dir, "config.toml");
  const section = `[http]\ntokens = ${JSON.stringify(tokens)}\nreadWithoutToken = false\n`;
  writeFileSync(file, readFileSync(file, "utf8").replace("[http]\n", section));
  node.signal("SIGHUP");
}

test(
  "No client fails while a consortium of the previous release gets tokens and is upgraded, and an untouched node closes",
  { timeout: 900_000 },
  async ({ skip }) => {
    const why = whyNoPreviousRelease();
    if (why !== undefined) skip(why);
    const previous = await previousRelease();
    const checkout = join(previous, "..", "..");
    const old = await import(pathToFileURL(join(checkout, "dist/src/client/index.js")).href);
    await withConsortium({ producers: 4, followers: 1, basePort: await reservePorts(), checkout }, async (chain) => {
      const [producers, untouched] = [chain.nodes.slice(0, 4), chain.nodes[4]];
      const machines = chain.nodes.map((node) => new Machine(node, node !== untouched, previous));
      await Promise.all(machines.map((machine) => machine.type(["systemctl start cairn"])));
      const buyers = await OrderWorkload.register(chain);
      const urls = producers.map(({ url }) => url);
      const programs = [old.CairnClient, CairnClient].map((Client) => new Program(Client, urls, buyers));
      const awaitProgress = () => Promise.all(programs.map((program) => program.awaitProgress()));
      onTestFinished(() => programs.forEach((program) => void program.stop()));
      for (const program of programs) program.start();
      await awaitProgress();

      // Each operator makes a secret for each client. The clients get theirs first, and the nodes ignore them.
      const secrets = programs.map(() => Object.fromEntries(urls.map((url) => [url, randomBytes(16).toString("hex")])));
      for (const [index, program] of programs.entries()) await program.stop().then(() => program.start(secrets[index]));
      await awaitProgress();

      for (const node of producers) {
        requireTokens(
          node,
          secrets.map((each, index) => `program${index} write ${each[node.url]}`),
        );
        await expect.poll(() => fetchHttpStatus(node, "/v1/status"), WAIT).toBe(401);
        await awaitProgress();
      }
      expect(await fetchHttpStatus(untouched, "/v1/status")).toBe(200);

      // The follower goes first. When two producers are upgraded, each block needs the votes of both releases.
      for (const machine of machines.toReversed()) {
        await machine.type(readCommands().restart);
        await awaitProgress();
      }

      await Promise.all(programs.map((program) => program.stop()));
      for (const { failures, heights } of programs) {
        expect(failures).toEqual([]);
        expect(heights).toEqual(heights.map((_, index) => index + 1));
      }
      const acknowledged = programs.flatMap(({ written }) => written).length;
      expect(await buyers.findStateMismatches(chain.nodes, acknowledged)).toEqual([]);
      for (const node of chain.nodes) {
        expect((await node.fetchStatus()).node.version.split("+")[0]).toBe(RELEASE);
        for (const path of ["/v1/status", "/v1/query/sums", "/v1/snapshot", "/v1/stream", "/metrics"])
          expect(await fetchHttpStatus(node, path), `${node.node.name} ${path}`).toBe(401);
        expect((await fetch(`${node.url}/v1/transactions`, { method: "POST" })).status).toBe(401);
        expect(await fetchHttpStatus(node, "/health/live")).toBe(200);
      }
      for (const node of producers)
        for (const each of secrets) expect(await fetchHttpStatus(node, "/v1/status", each[node.url])).toBe(200);
    });
  },
);
