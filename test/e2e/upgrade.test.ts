/**
 * A running network is upgraded from a release with an earlier version of the application (docs/operate.md, "Another
 * release").
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { CairnClient } from "../../src/client/index.ts";
import { LightClient } from "../../src/client/light/index.ts";
import { KV_VERSION } from "../../src/kv/kv.ts";
import { CAIRN, NetworkProcesses, poll, runProgram } from "../../tools/network/processes.ts";
import { OtherRelease } from "../fixtures/otherRelease.ts";
import { readAnswers, unpackStored } from "../stored/make.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const URL = `http://127.0.0.1:${BASE_PORT + 1}`;
let root;
/** An earlier release: this program without the newest versions of the rules. */
let earlier;

function cairn(program, ...args) {
  const env = { ...process.env, CAIRN_URL: URL };
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...args], { encoding: "utf8", env });
  return { status, text: stdout + stderr };
}

beforeAll(() => {
  root = scratchDirectory();
  earlier = new OtherRelease(root);
});

test("nodes are upgraded one by one, the producers vote for the version, and a node without it is told so", async () => {
  earlier.has({ KV_VERSION: 1, RULES_VERSION: 1 });
  const dir = join(root, "net");
  const shape = ["--producers", "3", "--followers", "1", "--base-port", `${BASE_PORT}`];
  expect(cairn(earlier.command, "testnet", dir, ...shape)).toMatchObject({ status: 0 });
  const network = NetworkProcesses.in(dir, BASE_PORT);
  const [node0, , , follower] = network.nodes;
  const written = (value) => expect(cairn(CAIRN, "kv", "put", "key", value)).toMatchObject({ status: 0 });
  const versions = async () => (await (await fetch(`${URL}/v1/producers`)).json()).versions;
  const propose = (...flags) => cairn(CAIRN, "producers", "propose", node0.node.dir, join(dir, "node1"), ...flags);
  try {
    await Promise.all(network.nodes.map((node) => node.start([], earlier.command)));
    await network.awaitLeader();
    written("by the earlier release");
    for (const node of network.nodes.slice(0, 3)) {
      await node.end("SIGTERM");
      await node.start();
      await network.awaitEqual();
      written(`after ${node.node.name}`);
    }
    expect(await versions()).toEqual({ rules: 1, application: 1 });
    const early = cairn(CAIRN, "kv", "put", "key", "x", "--if-version", "genesis");
    expect(early).toMatchObject({ status: 1, text: expect.stringContaining("needs version 2 of kv") });

    const refused = propose("--upgrade");
    expect(refused).toMatchObject({ status: 1, text: expect.stringMatching(/would stop: node3\n/) });
    expect(propose("--upgrade", "--force")).toMatchObject({ status: 0 });
    expect(await versions()).toEqual({ rules: RULES_VERSION, application: KV_VERSION });
    written("by the newest versions");
    const proven = cairn(CAIRN, "kv", "get", "key", "--verify", "--genesis", join(node0.node.dir, "genesis.json"));
    expect(proven).toMatchObject({
      status: 0,
      text: expect.stringMatching(/^by the newest versions\nproven after block/),
    });

    // A node without the version halts or loses its links. It is told why in both cases, and delays nobody.
    const why = `lacks version ${RULES_VERSION} of the rules of the chain, which is in force: install a newer release`;
    await poll("the follower is told", 60_000, async () => follower.stderr.includes(why) || undefined);
    await follower.end("SIGTERM");
    await follower.start([], earlier.command);
    await poll("the follower is told again", 60_000, async () => follower.stderr.includes(why) || undefined);
    await follower.end("SIGTERM");
    await follower.start();
    await network.awaitEqual();

    // A version that was decided cannot be taken back.
    await node0.end("SIGTERM");
    await expect(node0.start([], earlier.command)).rejects.toThrow(why);
    await node0.start();
    await network.awaitEqual();
    expect(cairn(CAIRN, "inspect", follower.node.dir, "verify")).toMatchObject({ status: 0 });
  } finally {
    await network.endAll("SIGKILL");
  }
}, 400_000);

test("a chain that release 0.2.0 stored gets the newest rules under load; a producer without them is told so, and values are proven", async () => {
  earlier.has({ KV_VERSION: 2, RULES_VERSION: 1 });
  const dir = join(root, "stored");
  mkdirSync(dir);
  const network = unpackStored("0.2.0", "raft", dir);
  const { entries } = readAnswers(dir);
  const [node0, node1, lacking, follower] = network.nodes;
  const others = [node0, node1, follower];
  const urls = others.map(({ url }) => url);
  const client = new CairnClient(urls);
  /** The last value that each writer knows to be irreversible. */
  const last = Array.from({ length: 8 }, () => 0);
  let isLoaded = true;
  const write = async (_, writer) => {
    while (isLoaded) {
      const put = { key: `load-${writer}`, value: `${last[writer] + 1}` };
      expect(await client.submit({ put }, { timeoutMs: 60_000 })).toMatchObject({ status: "irreversible" });
      last[writer]++;
    }
  };
  const writtenMore = async (when) => {
    const before = last.map((count) => count + 5);
    await poll(
      `writes ${when}`,
      60_000,
      async () => last.every((count, writer) => count >= before[writer]) || undefined,
    );
  };
  try {
    await Promise.all([...others.map((node) => node.start()), lacking.start([], earlier.command)]);
    const load = Promise.all(last.map(write));
    await Promise.race([load, writtenMore("before the upgrade")]);
    const upgrade = [
      "producers",
      "propose",
      node0.node.dir,
      node1.node.dir,
      "--upgrade",
      "--force",
      "--url",
      node0.url,
    ];
    await Promise.race([load, runProgram(process.execPath, [CAIRN, ...upgrade])]);
    await Promise.race([load, writtenMore("after the upgrade")]);
    const why = `lacks version ${RULES_VERSION} of the rules of the chain, which is in force: install a newer release`;
    await poll("the producer is told", 60_000, async () => lacking.stderr.includes(why) || undefined);
    isLoaded = false;
    await load;

    const light = await LightClient.open(JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8")), urls);
    const { nodes } = await light.sync();
    expect(nodes.map(({ verdict }) => verdict)).not.toContain("lying");
    for (const { key, value } of [entries[0], entries.at(-1)])
      expect(toBase64Url((await light.get(key)).value)).toBe(value);
    for (const [writer, count] of last.entries()) expect((await light.get(`load-${writer}`)).text).toBe(`${count}`);
    expect((await light.get("key-1")).value).toBeUndefined();
  } finally {
    isLoaded = false;
    await network.endAll("SIGKILL");
  }
}, 200_000);
