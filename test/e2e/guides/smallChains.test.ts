/** The guides for backup and recovery, on BFT chains whose quorum needs every producer. */
// @module-tag release
import { describe, expect } from "vitest";
import type { NodeStatus } from "../../../src/client/responseGuards.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { blocksOf, commandsOf, readGuide } from "./page.ts";
import { Terminal } from "./terminal.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const [one, two, three] = [await openTerminal(), await openTerminal(), await openTerminal()];

async function openTerminal(): Promise<Terminal> {
  return new Terminal({ basePort: await reservePorts() });
}

function listCommands(guide: string, heading: string): string[] {
  const blocks = blocksOf(readGuide(guide)).filter((block) => block.heading === heading);
  const lines = blocks.flatMap(commandsOf).map(({ line }) => line);
  expect(lines, `${guide}.md has commands under "${heading}"`).not.toEqual([]);
  return lines;
}

async function typeAll(terminal: Terminal, lines: readonly string[]): Promise<string> {
  let said = "";
  for (const line of lines) said += await terminal.type(line);
  return said;
}

describe.each([
  [2, two],
  [3, three],
])("A BFT chain of %i producers", (producers, terminal) => {
  const names = Array.from({ length: producers }, (_, index) => `node${index}`);
  const step = story("An operator follows the guides for backup and recovery");
  /** In the guide, node2 loses its disk and node3 survives the others. Here they are node1 and node0. */
  const adapt = (line: string): string =>
    line
      .replace("--lost node0 --lost node1 --lost node2", "LOST")
      .replaceAll("node2", "node1")
      .replace("26621", "26611")
      .replaceAll("node3", "node0")
      .replace("26631", "26601")
      .replace("LOST", () =>
        names
          .slice(line.includes("node3") ? 1 : 0)
          .map((name) => `--lost ${name}`)
          .join(" "),
      );
  const follow = (guide: string, heading: string, from = 0, to?: number): Promise<string> =>
    typeAll(terminal, listCommands(guide, heading).slice(from, to).map(adapt));

  step("The chain takes a write, and its backup becomes a node", async () => {
    await terminal.type(`cairn testnet net --producers ${producers} --engine bft && cp net/node0/genesis.json .`);
    for (const name of names) await terminal.type(`cairn start net/${name} 2>>${name}.log &`);
    await typeAll(terminal, ["cairn wait --until settled", "cairn kv put invoice/117 paid"]);
    expect(await follow("backup", "Make a backup")).toContain("everything checked is right");
    expect(await follow("backup", "Restore a node")).toContain("made restored");
  });

  step("A producer returns to the same chain after the loss of its disk", async () => {
    await follow("recovery", "A lost disk", 0, 1);
    await terminal.type("cairn kv put invoice/118 open");
    await terminal.stop("start net/node1", "SIGKILL");
    await terminal.type("rm -r net/node1");
    await follow("recovery", "A lost disk", 1);
    await terminal.stop("start node1");
    expect(await follow("recovery", "A lost vote record")).toContain("node1: votes");
    expect(await terminal.type("cairn kv put invoice/119 open")).toContain("irreversible");
    expect(await terminal.type("cairn kv get invoice/118 --url http://127.0.0.1:26611")).toContain("open");
    expect(await terminal.type("cat node0.log")).not.toContain("evidence");
  });

  step("A new chain continues after the loss of all other producers, and another one from the backup", async () => {
    for (const dir of ["node1", ...names.slice(2).map((name) => `net/${name}`)])
      await terminal.stop(`start ${dir}`, "SIGKILL");
    await terminal.stop("start net/node0");
    await follow("recovery", "A lost majority");
    expect(await terminal.type("cairn kv get invoice/119")).toContain("open");
    await terminal.stop("start new3");
    await follow("recovery", "Recover a chain from a backup");
    expect(await terminal.type("cairn kv get invoice/117 --url http://127.0.0.1:26661")).toContain("paid");
    await terminal.stop("start first");
  });
});

describe("A chain of one producer", () => {
  const step = story("An operator goes on after a start from an older disk image");
  const readHalt = async (): Promise<NodeStatus["problems"][number] | undefined> => {
    const answer = await fetchAsOwner(one.withOwnPorts("http://127.0.0.1:26601/v1/status"));
    return ((await answer.json()) as NodeStatus).problems.find(({ code }) => code === "HALTED");
  };

  step("The producer forgets a write, and confirms another one while its follower is down", async () => {
    await one.type("cairn testnet one --producers 1 --followers 1 --engine bft");
    await typeAll(one, ["cairn start one/node0", "cairn wait --until votes", "cairn kv put common 1"]);
    await one.stop("start one/node0");
    await typeAll(one, ["cp -a one/node0 image", "cairn start one/node0", "cairn start one/node1"]);
    await one.type("cairn wait --url http://127.0.0.1:26611");
    for (const value of [1, 2, 3]) await one.type(`cairn kv put forgotten ${value} --url http://127.0.0.1:26611`);
    for (const name of ["node1", "node0"]) await one.stop(`start one/${name}`);
    await typeAll(one, ["rm -r one/node0 && mv image one/node0", "cairn start one/node0", "cairn wait --until votes"]);
    await one.type("cairn kv put later 1");
  });

  step("It halts when the follower connects, and after a restart without the follower", async () => {
    await one.type("cairn start one/node1");
    await expect.poll(readHalt).toMatchObject({ facts: { reason: "SIGNED_TWO_HISTORIES" } });
    for (const name of ["node1", "node0"]) await one.stop(`start one/${name}`);
    await one.type("cairn start one/node0");
    expect(await readHalt()).toMatchObject({ facts: { reason: "SIGNED_TWO_HISTORIES" } });
    await expect(one.type("cairn kv put refused 1 --timeout 2s")).rejects.toThrow("ended with status");
  });

  step("The message leads to the writes of each history, and either history continues", async () => {
    const [, height = "", common] = /--from (\d+) .* DIR (block \d+)/.exec((await readHalt())?.action ?? "") ?? [];
    await one.stop("start one/node0");
    const readId = async (dir: string) => JSON.parse(await one.type(`cairn inspect one/${dir} ${common} --json`));
    const { id } = await readId("node0");
    expect(await readId("node1")).toMatchObject({ id, height: Number(height) - 1 });
    const listWrites = async (line: string) => (await one.type(line)).match(/common|forgotten|later|refused/g);
    const [own = "", other = "", recover = ""] = listCommands("recovery", "Two histories");
    expect(await listWrites(own.replace("HEIGHT", height))).toEqual(["later"]);
    expect(await listWrites(other.replace("HEIGHT", height))).toEqual(["forgotten", "forgotten", "forgotten"]);
    expect(await one.type("cairn recover one/node0 --producer node0 --out shorter --confirm")).toContain(
      "made shorter",
    );
    await typeAll(one, [
      recover,
      "mkdir -m 700 new && cp one/node0/node.key one/node0/config.toml new",
      "cairn join new continued/genesis.json --vote-record first",
      "cairn start new",
      "cairn wait --until votes",
      "cairn kv put later 1",
    ]);
    expect(await one.type("cairn kv get forgotten")).toContain("3");
  });
});
