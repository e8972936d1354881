/** Two members of a consortium only dial out, through Tinyproxy. One is a founder, and the other joins later. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../../src/client/index.ts";
import { CONFIG_FILE, withSettings } from "../../src/directory/config.ts";
import { computeNodePorts } from "../../src/directory/testnetDirectories.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { type Consortium, withConsortium } from "../../tools/consortium/consortium.ts";
import { CAIRN, killOnExit, type NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";

const PASSWORD = "sesame-4711";
const timeoutMs = 120_000;
/** The machine of the test causes these problems. */
const OF_MACHINE = /^DISK_/;

export async function dialThroughProxy({ port, seconds, note }: SoakOptions): Promise<SoakReport> {
  if (spawnSync("tinyproxy", ["-v"]).status !== 0) return { figures: {}, faults: [], skipped: "tinyproxy is missing" };
  const proxyPort = port + 5;
  const url = `http://cairn:${PASSWORD}@127.0.0.1:${proxyPort}`;
  const allowed = [0, 1].map((index) => computeNodePorts(port, index).peers);
  const memberFlags = (index: number): string[] => (index < 2 ? [] : ["--address", "none"]);
  let killProxy = await startTinyproxy(proxyPort, allowed);
  return withConsortium({ producers: 3, followers: 1, basePort: port, memberFlags }, async (consortium) => {
    const [north, south, west, east] = consortium.nodes;
    for (const { node } of [west, east]) {
      const file = join(node.dir, CONFIG_FILE);
      writeFileSync(file, withSettings(readFileSync(file, "utf8"), { "p2p.proxy": url }));
    }
    await Promise.all([north.start(), south.start()]);
    assert.match(await run(west, "config show node"), /p2p\.proxy +"http:\/\/\(hidden\)@127/);
    assert.match(await diagnose(west, url), /2 of 2 other nodes can be reached/);
    assert.match(await diagnose(west, url.replace("cairn", "other")), /does not accept this user name and password/);
    await Promise.all([west.start(), east.start()]);
    const buyers = await OrderWorkload.register(consortium);
    note("  the second site joins");
    await addProducer(consortium, east);

    let orders = 0;
    const awaitTurns = async (): Promise<void> => {
      for (const { url: own, node } of [west, east]) {
        const client = new CairnClient(own);
        await poll(`${node.name} leads`, timeoutMs, async () => {
          const outcome = await client.submit(buyers.signOrder());
          assert.equal(outcome.status, "irreversible");
          orders++;
          return (await client.blocks(outcome.height, 1)).blocks[0].header.producer === node.key || undefined;
        });
      }
      for (const node of consortium.nodes) await awaitProblems(node, (codes) => codes.length === 0);
    };
    await awaitTurns();
    note("  the proxy is killed, and starts again");
    await killProxy();
    for (const node of [west, east]) {
      await awaitProblems(node, (codes) => codes.includes("LOCKED_OUT"));
      const readHealth = async (): Promise<string> => checkSecrecy((await node.fetchStatus()).health.text);
      await poll("the cause", timeoutMs, async () => /the proxy \S+ cannot be reached/.exec(await readHealth())?.[0]);
    }
    killProxy = await startTinyproxy(proxyPort, allowed);
    await awaitTurns();
    for (let second = 0; second < seconds; second++, await sleep(1_000))
      for (const node of consortium.nodes) assert.deepEqual(await readProblems(node), []);
    for (const node of consortium.nodes) checkSecrecy(node.stderr);
    return { figures: { orders }, faults: await buyers.findStateMismatches(consortium.nodes, orders) };
  }).finally(() => void killProxy());
}

/** All three founders approve. Each has the metric of an awaiting proposal until it does. */
async function addProducer({ nodes }: Consortium, { node }: NodeProcess): Promise<void> {
  const awaitMetric = (expected: string) =>
    poll(
      `the awaiting proposals ${expected}`,
      timeoutMs,
      async () => {
        const texts = await Promise.all(nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
        const counts = texts.map((text) => /^cairn_consensus_proposals_awaiting (\d+)/m.exec(text)?.[1]);
        return counts.join() === expected || undefined;
      },
      250,
    );
  const signed = "--key governance --yes";
  const file = `../${node.name}/node/${node.name}.member.json`;
  const { proposal } = JSON.parse(await run(nodes[0], `producers propose node --add ${file} ${signed} --json`));
  await awaitMetric("0,1,1,0");
  await run(nodes[2], `producers approve ${proposal} node ${signed}`);
  await awaitMetric("0,1,0,0");
  await run(nodes[1], `producers approve ${proposal} node ${signed}`);
  await awaitMetric("0,0,0,0");
}

async function run({ node }: NodeProcess, line: string): Promise<string> {
  const options = { cwd: join(node.dir, ".."), withinMs: timeoutMs };
  return checkSecrecy(await runProgram(process.execPath, [CAIRN, ...line.split(" ")], options));
}

/** Returns the doctor's findings. Its exit status depends on the machine, and the first line of an error is the command. */
function diagnose(node: NodeProcess, proxy: string): Promise<string> {
  return run(node, `doctor node --set p2p.proxy=${proxy}`).catch(({ message }) =>
    checkSecrecy(message.replace(/.*/, "")),
  );
}

function checkSecrecy(text: string): string {
  assert.ok(!text.includes(PASSWORD), `the password is shown:\n${text}`);
  return text;
}

async function readProblems(node: NodeProcess): Promise<string[]> {
  const { problems } = await node.fetchStatus();
  return problems
    .filter(({ code, severity }) => severity !== "notice" && !OF_MACHINE.test(code))
    .map(({ code }) => code);
}

async function awaitProblems(node: NodeProcess, fits: (codes: string[]) => boolean): Promise<void> {
  await poll(
    `the expected problems at ${node.node.name}`,
    timeoutMs,
    async () => fits(await readProblems(node)) || undefined,
    250,
  );
}

/** Starts a proxy that connects only to these ports. Returns a function that kills it. */
async function startTinyproxy(port: number, allowed: readonly number[]): Promise<() => Promise<unknown>> {
  const file = join(scratchDirectory(), "tinyproxy.conf");
  const ports = allowed.map((each) => `ConnectPort ${each}\n`).join("");
  writeFileSync(
    file,
    `Listen 127.0.0.1\nPort ${port}\nTimeout 600\nLogLevel Info\nBasicAuth cairn ${PASSWORD}\n${ports}`,
  );
  const child = spawn("tinyproxy", ["-d", "-c", file], { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "exit");
  killOnExit(child, () => child.kill("SIGKILL"));
  let log = "";
  child.stdout.on("data", (data) => (log += data));
  await poll("Tinyproxy", timeoutMs, async () => log.includes("Accepting connections") || undefined);
  return () => {
    child.kill("SIGKILL");
    return ended;
  };
}
