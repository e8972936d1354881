/**
 * The example of a supply chain on three producers, under load: its second version, a third one whose migration throws, and
 * a fourth.
 */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import type second from "../../../examples/supply/src/application.ts";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { CAIRN, NetworkProcesses, poll } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();

const FIRST = 'export { default } from "../frozen/1/src/application.ts";\n';
const THIRD = `import before from "./upgrade.ts";
export default before.nextVersion({}, {
  shipments: (shipment) => {
    if (shipment.urgent) throw new Error("what now?");
    return shipment;
  },
});
`;
const FOURTH = `import before from "./upgrade.ts";
export default before.nextVersion({}, { shipments: (shipment) => ({ ...shipment, goods: "cheddar" }) }, { version: 4 });
`;

const OPTIONS = { timeout: 900_000 };

test("an application gets new versions under load, and one whose migration throws does no harm", OPTIONS, async () => {
  const project = join(root, "supply");
  cpSync(join(REPOSITORY, "examples", "supply"), project, { recursive: true });
  const application = join(project, "src", "deployed.ts");
  writeFileSync(join(project, "package.json"), '{"type":"module","cairn":{"application":"./src/deployed.ts"}}');
  writeFileSync(application, FIRST);
  mkdirSync(join(project, "node_modules"));
  symlinkSync(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(project, "node_modules", "zod"));
  const cairn = (...args: readonly string[]) => {
    const env = { ...process.env, CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
    const { status, stdout, stderr } = spawnSync(process.execPath, [CAIRN, ...args], {
      cwd: project,
      encoding: "utf8",
      env,
    });
    return { status, text: stdout + stderr };
  };
  expect(cairn("testnet", "net", "--producers", "3", "--base-port", `${BASE_PORT}`)).toMatchObject({ status: 0 });

  const network = NetworkProcesses.openDirectory(join(project, "net"), BASE_PORT);
  const signer = await newSigner();
  const maker = new CairnClient(network.nodes.map(({ url }) => url)).for<typeof second>("supply", { signer });
  const cheese = { goods: "cheese", quantity: 1, to: signer.publicKey, carrier: signer.publicKey };
  const hasSome = (goods: string) =>
    poll(goods, 60_000, () =>
      maker.query.ofGoods({ goods }).then(
        ({ length }) => length > 0 || undefined,
        () => undefined, // the version is not in force yet
      ),
    );
  /** Restarts the nodes with another file, and lets the producers decide on it. */
  const upgrade = async (text: string, ...flags: readonly string[]) => {
    writeFileSync(application, text);
    for (const node of network.nodes) {
      await node.stop("SIGTERM");
      await node.start();
      await poll("it is ready", 60_000, async () => (await fetch(`${node.url}/health/ready`)).ok || undefined);
    }
    return cairn("producers", "propose", "net/node0", "net/node1", "--upgrade", ...flags);
  };

  let isBusy = true;
  let created = 0;
  /** The application is strict, so nodes refuse the field `urgent` until version 2 is in force. */
  let knowsUrgent = false;
  try {
    await network.startAll();
    await network.awaitLeader();
    await maker.submit.admit({ company: signer.publicKey, name: "maker" });
    await expect(maker.submit.create({ ...cheese, id: "early", urgent: true })).rejects.toThrow('"urgent"');
    const load = (async () => {
      while (isBusy) {
        await maker.submit.create({
          ...cheese,
          id: `s${created++}`,
          ...(knowsUrgent && { urgent: created % 2 === 0 }),
        });
        await sleep(100);
      }
    })();

    expect(await upgrade('export { default } from "./upgrade.ts";\n')).toMatchObject({ status: 0 });
    await hasSome("cheese");
    knowsUrgent = true;
    await maker.submit.create({ ...cheese, id: "urgent", urgent: true });

    expect(await upgrade(THIRD)).toMatchObject({ status: 1, text: expect.stringContaining("what now?") });
    expect(cairn("producers", "propose", "net/node0", "net/node1", "--upgrade", "--force")).toMatchObject({
      status: 1,
      text: expect.stringContaining("the chain skips version 3"),
    });
    await maker.submit.cancel({ id: "urgent" });

    expect(await upgrade(FOURTH)).toMatchObject({ status: 0 });
    isBusy = false;
    await load;
    await hasSome("cheddar");
    await network.awaitConvergence();
  } finally {
    isBusy = false;
    await network.stopAll("SIGKILL");
  }
});
