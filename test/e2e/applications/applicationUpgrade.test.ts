/** The second version of an application, introduced on a running network under load; one node lacks it. */
// @module-tag release
import { spawnSync } from "node:child_process";
import { copyFileSync, cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { CAIRN, NetworkProcesses, poll } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();

/** The second version gives accounts a limit for each transfer. */
const SECOND = `import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";
import first from "./first.ts";

interface Account { balance: number; sequence: number; limit: number }

export default application("accounts", {
  accounts: collection<Account>(),
  issuers: collection<{ issued: number }>(),
  sent: event<{ from: string; to: string; amount: number }>(),
})
  .after(first, function* ({ accounts }) {
    for (const [key, account] of accounts.entries()) {
      accounts.set(key, { ...account, limit: 3 });
      yield;
    }
  })
  .operation("send", z.object({ to: z.string(), amount: z.int().positive(), sequence: z.int() }), (input, state, { author }) => {
    const from = state.accounts.get(author) ?? fail("NO_ACCOUNT", author);
    const to = state.accounts.get(input.to) ?? fail("NO_ACCOUNT", input.to);
    if (input.sequence !== from.sequence) fail("SEQUENCE", "the next is " + from.sequence);
    if (input.amount > from.limit) fail("LIMIT", "at most " + from.limit);
    state.accounts.set(author, { ...from, balance: from.balance - input.amount, sequence: from.sequence + 1 });
    state.accounts.set(input.to, { ...to, balance: to.balance + input.amount });
  })
  .query("account", z.object({ key: z.string() }), ({ key }, { accounts }) => accounts.get(key));
`;

function cairn(cwd: string, ...args: readonly string[]): { status: number | null; text: string } {
  const env = { ...process.env, CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
  const { status, stdout, stderr } = spawnSync(process.execPath, [CAIRN, ...args], { cwd, encoding: "utf8", env });
  return { status, text: stdout + stderr };
}

const OPTIONS = { timeout: 600_000 };
test(
  "producers vote for a new version of an application, which changes stored accounts; a node without it stops and says so",
  OPTIONS,
  async () => {
    const project = join(root, "bank");
    const src = join(project, "src");
    mkdirSync(join(project, "node_modules"), { recursive: true });
    symlinkSync(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
    symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(project, "node_modules", "zod"));
    cpSync(join(REPOSITORY, "templates", "payments", "src"), src, { recursive: true });
    const file = join(src, "application.ts");
    const [ann, bob] = [await newSigner(), await newSigner()];
    const chain = { application: "./src/application.ts", initialState: { issuer: ann.publicKey } };
    writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", cairn: chain }));
    const shape = ["--producers", "3", "--followers", "1", "--base-port", `${BASE_PORT}`];
    expect(cairn(project, "testnet", "net", "--trusted", ...shape)).toMatchObject({ status: 0 });
    // The follower keeps the first version in a file of its own.
    const dir = join(project, "net");
    const old = join(src, "old.ts");
    copyFileSync(file, old);
    const settings = join(dir, "node3", "config.toml");
    writeFileSync(settings, readFileSync(settings, "utf8").replace("application.ts", "old.ts"));

    const network = NetworkProcesses.openDirectory(dir, BASE_PORT);
    const [node0, , , follower] = network.nodes as NetworkProcesses["nodes"] & { 0: unknown; 3: unknown };
    const client = new CairnClient(network.nodes.slice(0, 3).map(({ url }) => url));
    const of = (signer: typeof ann) =>
      client.for("accounts", { signer }) as unknown as {
        readonly submit: Record<string, (input: object) => Promise<{ readonly height: number }>>;
        readonly query: Record<
          string,
          (input: object) => Promise<{ readonly balance: number; readonly limit?: number }>
        >;
      };
    let isBusy = true;
    let sequence = 0;
    try {
      await network.startAll();
      await network.awaitLeader();
      await of(ann).submit["issue"]!({ amount: 1_000 });
      await of(ann).submit["send"]!({ to: bob.publicKey, amount: 100, sequence: sequence++ });
      const load = (async () => {
        while (isBusy) {
          await of(ann).submit["send"]!({ to: bob.publicKey, amount: 1, sequence: sequence++ });
          await sleep(100);
        }
      })();

      copyFileSync(file, join(src, "first.ts"));
      writeFileSync(file, SECOND);
      for (const node of network.nodes.slice(0, 3)) {
        await node.stop("SIGTERM");
        await node.start();
        await poll("it is ready", 60_000, async () => (await fetch(`${node.url}/health/ready`)).ok || undefined);
      }
      const propose = ["producers", "propose", "net/node0", "net/node1", "--upgrade"];
      expect(cairn(project, ...propose)).toMatchObject({
        status: 1,
        text: expect.stringContaining("would stop: node3"),
      });
      expect(cairn(project, ...propose, "--force")).toMatchObject({ status: 0 });
      isBusy = false;
      await load;

      await expect(of(ann).submit["send"]!({ to: bob.publicKey, amount: 4, sequence })).rejects.toMatchObject({
        details: { nodeCode: "LIMIT" },
      });
      const { height } = await of(ann).submit["send"]!({ to: bob.publicKey, amount: 2, sequence: sequence++ });
      const [held, got] = [
        await of(ann).query["account"]!({ key: ann.publicKey }),
        await of(ann).query["account"]!({ key: bob.publicKey }),
      ];
      expect([held.balance + got.balance, held.limit, got.limit]).toEqual([1_000, 3, 3]);

      const why = "lacks version 2 of the application, which is in force";
      await poll("the follower is told", 60_000, async () => follower?.stderr.includes(why) || undefined);
      expect((await follower!.fetchStatus()).head.height).toBeLessThan(height);
      await follower!.stop("SIGTERM");
      writeFileSync(settings, readFileSync(settings, "utf8").replace("old.ts", "application.ts"));
      await follower!.start();
      await network.awaitConvergence();
      expect(cairn(project, "inspect", "net/node3", "verify")).toMatchObject({ status: 0 });

      // This change gives an existing block another result.
      const other = readFileSync(old, "utf8").replace("from.balance - amount", "from.balance - amount - 1");
      writeFileSync(join(src, "other.ts"), other);
      expect(cairn(project, "inspect", "net/node0", "verify", "--against", "./src/other.ts")).toMatchObject({
        status: 1,
        text: expect.stringMatching(
          /transaction 0 of block \d+ .*accounts "[0-9a-f]{64}" in the state is .*"balance":899/,
        ),
      });
    } finally {
      isBusy = false;
      await network.stopAll("SIGKILL");
    }
    expect(node0).toBeDefined();
  },
);
