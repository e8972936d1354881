/** A chain of the previous release goes over to this one and to the newest rules, while programs repeat keyed calls. */
// @module-tag release
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { CairnClient, newSigner } from "../../src/client/index.ts";
import { CAIRN, NetworkProcesses, runProgram } from "../../tools/network/processes.ts";
import { previousRelease, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { linkPackage } from "../stored/makeApplication.ts";
import { RepeatedOrders } from "./repeatedOrders.ts";

const TOKEN = "5f0c81d2ae";
const FLAGS = ["--set", `http.tokens=shop write ${TOKEN}`];

const toSource = (admins: object) => `import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

const order = z.object({ id: z.string() });
const count = ({ id }, { runs }) => (runs.set(id, (runs.get(id) ?? 0) + 1), "paid " + id);

export default application("bank", { runs: collection<number>() })
  .idempotencyKeys()
  .use(accounts({ inbox: true, organisations: { north: { title: "North", admins: ${JSON.stringify(admins)} } } }))
  .operation("pay", order, allow(), count)
  .operation("settle", order, approvedBy({ role: "admin", count: 2 }), count)
  .query("runs", z.object({}), (_, { runs }) => Object.fromEntries(runs.entries()));
`;

test(
  "Keyed calls of both releases run once through the upgrade and the vote, and waiting requests still run",
  { timeout: 900_000 },
  async ({ skip }) => {
    const why = whyNoPreviousRelease();
    if (why !== undefined) skip(why);
    const previous = await previousRelease();
    const checkout = join(previous, "..", "..");
    const old = await import(pathToFileURL(join(checkout, "dist/src/client/index.js")).href);
    const [dir, port, ann, bob] = [scratchDirectory(), await reservePorts(), await newSigner(), await newSigner()];
    const env = { CAIRN_URL: `http://127.0.0.1:${port + 1}` };
    const run = (command: string, line: string) =>
      runProgram(process.execPath, [command, ...line.split(" ")], { cwd: dir, env, withinMs: 180_000 });
    linkPackage(dir, checkout);
    symlinkSync(join(checkout, "node_modules", "zod"), join(dir, "node_modules", "zod"));
    writeFileSync(join(dir, "package.json"), '{"type":"module"}');
    writeFileSync(join(dir, "bank.ts"), toSource({ ann: ann.publicKey, bob: bob.publicKey }));
    await run(previous, "pack ./bank.ts --out bank.cairn");
    await run(
      previous,
      `testnet net --engine raft --producers 3 --followers 0 --base-port ${port} --application bank.cairn`,
    );
    const network = NetworkProcesses.openDirectory(join(dir, "net"), port);
    onTestFinished(async () => {
      await network.stopAll("SIGKILL");
    });
    await Promise.all(network.nodes.map((node) => node.start(FLAGS, previous)));

    const urls = network.nodes.map(({ url }) => url);
    const clients = [old.CairnClient, CairnClient].map((Client) => new Client(urls, { token: TOKEN }));
    const programs = clients.map((client) => client.for("bank", { signer: ann }));
    const approve = ({ result }) => clients[1].for("bank", { signer: bob }).submit.approve({ request: result.request });
    const settle = (id: string, program = programs[0]) => program.submit.settle({ id }, { idempotencyKey: id });
    const [early, straddling, open] = [await settle("early"), await settle("straddling"), await settle("open")];
    await approve(early);
    const orders = new RepeatedOrders(
      programs.map((program) => (id: string) => program.submit.pay({ id }, { idempotencyKey: id })),
    );
    onTestFinished(() => orders.stop());
    await orders.awaitProgress();

    for (const node of network.nodes) {
      await node.stop();
      await node.start(FLAGS);
      await orders.awaitProgress();
    }
    const [, proposal] = /producers approve (\w+)/.exec(await run(CAIRN, "producers propose net/node0 --upgrade"))!;
    expect(await run(CAIRN, `producers approve ${proposal} net/node1 --yes`)).toContain(
      `version ${RULES_VERSION} of the rules is in force`,
    );
    await orders.awaitProgress();
    await orders.stop();
    await orders.repeatAll();

    await approve(straddling);
    await approve(await settle("late"));
    for (const program of programs) {
      for (const id of ["early", "straddling", "late"])
        expect((await settle(id, program)).result).toMatchObject({ status: "executed", result: `paid ${id}` });
      expect(await settle("open", program)).toMatchObject({ id: open.id, waiting: open.waiting });
    }
    const ids = [...orders.outcomes.keys(), "early", "straddling", "late"];
    expect(await programs[1].query.runs({}, { linearizable: true })).toEqual(
      Object.fromEntries(ids.map((id) => [id, 1])),
    );
    await network.stopAll();
    await run(CAIRN, "inspect net/node0 verify");
  },
);
