/** The application of docs/guides/history.md on real nodes: dry runs, and the history of a collection. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { newSigner } from "../../../src/client/index.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { start } from "./startedNode.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();
writeProject(
  root,
  `import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";
export default application("assets", { assets: collection<{ owner: string }>(), given: event<{ id: string }>() })
  .operation("give", z.object({ id: z.string(), to: z.string() }), ({ id, to }, { assets, given }, { author }) => {
    if ((assets.get(id)?.owner ?? author) !== author) fail("NOT_YOURS", "it has another owner");
    assets.set(id, { owner: to });
    given({ id });
    return id;
  });`,
);

const node = (...args: readonly string[]) => runProgram(process.execPath, args, { cwd: root, withinMs: 120_000 });
const cairn = (line: string) => node(CAIRN, ...line.split(" "));

test("A dry run shows what an operation would do, and leaves no trace on the node", async () => {
  await cairn("pack application.ts");
  await cairn(`testnet net --producers 1 --base-port ${BASE_PORT} --application assets-1.cairn`);
  const { client, url, api } = await start(join(root, "net/node0"));
  const signer = await newSigner();
  const [app, me, other] = [client.for("assets", { signer }), signer.publicKey, "ab".repeat(32)];
  await app.outcome({ give: { id: "lamp", to: me } });
  const before = { operations: api.operations(), height: api.status().head.height };

  expect(await app.dryRun({ give: { id: "lamp", to: other } })).toEqual({
    ok: true,
    result: "lamp",
    events: [{ given: { id: "lamp" } }],
    changes: [{ collection: "assets", key: "lamp", before: { owner: me }, after: { owner: other } }],
    scheduled: [],
    steps: expect.any(Number),
    height: before.height,
  });
  const refused = await app.dryRun({ give: { id: "lamp", to: other } }, { author: other });
  expect(refused).toMatchObject({ ok: false, error: { applicationCode: "NOT_YOURS" }, changes: [] });
  expect(await cairn(`call give {"id":"desk","to":"bob"} --dry-run --key ${other} --url ${url}`)).toMatch(
    /^it would succeed with "desk"\nemits .*\nadds assets "desk": {"owner":"bob"}\nnothing was submitted/,
  );
  await expect(cairn(`call give {"id":"lamp","to":"bob"} --dry-run --key ${other} --url ${url}`)).rejects.toThrow();

  expect({ operations: api.operations(), height: api.status().head.height }).toEqual(before);
  expect(await client.get("/v1/collections/assets")).toMatchObject({ entries: [{ value: { owner: me } }] });
}, 240_000);
