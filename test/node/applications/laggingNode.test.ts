/** A follower whose link is held gets old blocks after their transactions have been submitted to it again. */
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { LinkLayer } from "../../../net/link/linkLayer.ts";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { parseGenesis } from "../../../src/directory/genesisFile.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { createInitialVoteRecord } from "../../../src/directory/nodeDirectory.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { createChainDatabase } from "../../../src/storage/chain/chainSchema.ts";
import { payments } from "../../application/payments.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";
import { directoryOf } from "../filledNode.ts";

const root = scratchDirectory();
const [ann, bob] = [await newSigner(), await newSigner()];
const organisations = { north: { title: "North", admins: { ann: ann.publicKey, bob: bob.publicKey } } };
const startLinks = vi.spyOn(LinkLayer, "start");
const producer = await startSoleNode(join(root, "producer"), payments, { organisations });
const [, port] = /tcp\/(\d+)/.exec((await startLinks.mock.results[0].value).addresses[0]);
startLinks.mockRestore();

/** The connections from the relay to the producer. While they are paused, the follower gets nothing. */
const upstream: Socket[] = [];
const relay = createServer((down) => {
  const up = connect(Number(port), "127.0.0.1");
  // The delay also makes the producer's clock look slow to the follower.
  up.on("data", (data) => setTimeout(() => down.write(data), 100)).on("error", () => down.destroy());
  upstream.push(up);
  down.on("error", () => up.destroy()).pipe(up);
}).listen(0, "127.0.0.1");
await once(relay, "listening");

const [dir, genesis] = [join(root, "follower"), parseGenesis(producer.genesis).value];
const { config: defaults } = directoryOf(join(root, "producer", "draft"));
const config = { ...defaults, p2p: { ...defaults.p2p, peers: [`127.0.0.1:${(relay.address() as AddressInfo).port}`] } };
mkdirSync(dir);
createChainDatabase(dir, { chainId: genesis.chainId, record: createInitialVoteRecord(genesis, payments).value });
const onFatal = (error: Error) => expect.unreachable(error.message);
const key = generateNodeKey();
const follower = await startNode({
  dir,
  config,
  genesis,
  key,
  application: payments,
  withoutSandbox: true,
  log: SILENT,
  onFatal,
});
const http = await startHttp(follower.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
afterAll(async () => {
  await http.close();
  await Promise.all([follower.stop(), producer.stop()]);
  for (const socket of upstream) socket.destroy();
  relay.close();
});

test.each(["included", "irreversible"])(
  "A node that lags tells a repetition that waits for the status %s that its request is done",
  async (wait) => {
    const [asAnn, asBob] = [ann, bob].map((signer) => producer.client.for(payments, { signer }));
    const client = new CairnClient(http.url);
    const first = await client.submit((await asAnn.prepare({ refund: { to: `first ${wait}` } })).bytes, { wait });
    expect(first.waiting).toHaveLength(1);

    for (const socket of upstream) socket.pause();
    const { id, bytes } = await asAnn.prepare({ refund: { to: wait } });
    const { waiting } = await producer.client.submit(bytes);
    const { result } = await asBob.submit.approve({ request: waiting[0].request });
    const again = client.submit(bytes, { wait });
    await vi.waitUntil(async () => (await follower.api.transaction(id)).status === "pending", 60_000);
    for (const socket of upstream) socket.resume();
    expect(await again).toMatchObject({ id, status: wait, receipt: { result } });
    expect(await again).not.toHaveProperty("waiting");
  },
);

test("A node that is cut off does not tell a repetition that its request still waits", async () => {
  const { bytes } = await producer.client.for(payments, { signer: ann }).prepare({ refund: { to: "cut off" } });
  const client = new CairnClient(http.url);
  const first = await client.submit(bytes);
  for (const socket of upstream) socket.pause();
  const unknown = { code: "OUTCOME_UNKNOWN", details: { id: first.id } };
  await expect(client.submit(bytes, { timeoutMs: 3_000 })).rejects.toMatchObject(unknown);
});
