/** The concurrent activities of the members of a consortium. Each one rejects if it goes wrong. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../../../src/client/index.ts";
import { findCode } from "../../../src/directory/codeFiles.ts";
import { readPackedFile } from "../../../src/governance/codeConsent.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import type { OrderWorkload } from "../../../tools/consortium/orderWorkload.ts";
import { type Consortium, readAdminKey } from "../../../tools/consortium/consortium.ts";
import { getKeyPath, submitWithAdminApproval } from "../../../tools/consortium/documents.ts";
import { CAIRN, type NodeProcess, poll, runProgram } from "../../../tools/network/processes.ts";
import { createDocumentClient } from "./documentClient.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { writeSource } from "./versions.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

/** Each wait ends after this time, which is long enough for a busy machine. */
const timeoutMs = 900_000;
/** The longest command executes the whole backup again. */
const COMMAND_TIMEOUT_MS = 1_800_000;
const ASK_EVERY_MS = 500;
/** A smaller collection migrates in one step. */
const BACKGROUND_ORDERS = 501;
const DOCUMENT_BYTES = 100_000;
const DOWN_MS = 5_000;
const SNAPSHOTS = ["--set", "storage.snapshotSeconds=20"];
const PRUNING = [...SNAPSHOTS, "--set", "storage.keepBlocks=512"];

export class Members {
  /** The ids of the transactions with acknowledged orders. */
  readonly acknowledged: string[] = [];
  /** A description of each order that was refused until its expiry, has expired, or has an unknown outcome. */
  readonly failed: string[] = [];
  /** The last job that has ended, and the number of orders that were acknowledged before its start. */
  lastAudit = { id: "", orders: 0 };
  /** The first producer keeps all blocks, and the others prune. Only the last two are killed. */
  readonly #nodes: readonly NodeProcess[];
  readonly #buyers: OrderWorkload;
  readonly #clients: readonly CairnClient[];
  readonly #home = scratchDirectory();
  readonly #documents: { id: string; content: Buffer | undefined; recipient: NodeProcess }[] = [];

  constructor({ nodes }: Consortium, buyers: OrderWorkload) {
    this.#nodes = nodes;
    this.#buyers = buyers;
    this.#clients = nodes.map((_, index) => this.#createClient(index));
  }

  order(turn: number): Promise<void> {
    const index = turn % this.#nodes.length;
    return this.#placeOrder(this.#clients[index], index);
  }

  /** An import has a client of its own, so that other orders do not wait behind it before they reach a node. */
  async importOrders(count: number, inFlight: number, turn: number): Promise<void> {
    const index = turn % this.#nodes.length;
    const client = this.#createClient(index);
    let left = count;
    const work = async (): Promise<void> => {
      while (left-- > 0) await this.#placeOrder(client, index);
    };
    await Promise.all(Array.from({ length: inFlight }, work));
  }

  async runJob(turn: number): Promise<void> {
    await this.#awaitOrders();
    const [id, orders] = [`audit ${turn}`, this.acknowledged.length];
    const [first] = this.#nodes;
    const { submit, query } = new CairnClient(first.url).for("orders", { signer: readAdminKey(first.node.dir) });
    await submit.startAudit({ id });
    await waitUntil("the end of the job", async () => {
      const progress = await query.auditProgress({ id }, { timeoutMs });
      assert.notEqual(progress?.status, "failed", JSON.stringify(progress));
      return progress === null;
    });
    this.lastAudit = { id, orders };
  }

  async upgrade(turn: number): Promise<void> {
    const [first, second, third] = this.#nodes;
    await this.#run("pack", writeProject(scratchDirectory(), writeSource(turn + 1)), "--out", `${turn}.cairn`);
    await this.#awaitOrders();
    const sign = (member: NodeProcess) => ["--key", getKeyPath(member, "governance.key"), "--yes"];
    const said = await this.#run("producers", "propose", first.node.dir, ...sign(first), `--application=${turn}.cairn`);
    assert.match(said, /background/);
    const [, id] = /producers approve ([0-9a-f]+)/.exec(said);
    const { code } = readPackedFile(join(this.#home, `${turn}.cairn`));
    await waitUntil("the proposed code at the second node", async () => findCode(second.node.dir, code) !== undefined);
    // The third member's node may be down, so its officer approves at the second one.
    for (const member of [second, third]) await this.#run("producers", "approve", id, second.node.dir, ...sign(member));
    await waitUntil("the end of the migration", async () => {
      const isSwitched = "result" in (await (await fetchAsOwner(`${first.url}/v1/query/hasUpgrade${turn + 1}`)).json());
      const { migration } = await first.fetchStatus();
      assert.ok(!migration?.failure, JSON.stringify(migration));
      return isSwitched && migration === undefined;
    });
  }

  /** The first member sends a document, which the recipient opens. Every other document is then erased. */
  async sendDocument(turn: number): Promise<void> {
    const [sender, recipient] = [this.#nodes[0], this.#nodes[1 + (turn % 3)]];
    const content = randomBytes(DOCUMENT_BYTES);
    const document = await createDocumentClient(sender).attach(content, {
      about: `letter ${turn}`,
      to: [recipient.node.name],
    });
    await submitWithAdminApproval(sender, { attach: { document } });
    await createDocumentClient(sender).waitForCopy(document, { timeoutMs });
    await expectContent(recipient, document.id, content);
    const isErased = turn % 2 === 0;
    if (isErased) await submitWithAdminApproval(sender, { erase: { id: document.id } });
    this.#documents.push({ id: document.id, content: isErased ? undefined : content, recipient });
  }

  async backUp(): Promise<void> {
    await this.#run("backup", "create", this.#nodes[0].node.dir, "backup");
  }

  async killProducer(turn: number): Promise<void> {
    const node = this.#nodes[2 + (turn % 2)];
    assert.equal(await node.stop("SIGKILL"), "SIGKILL", `${node.node.name} has ended by itself:\n${node.stderr}`);
    await sleep(DOWN_MS);
    await node.start(PRUNING);
    // The chain survives the next kill only when this producer has caught up.
    await this.#run("wait", "--url", node.url, "--until", "votes", "--timeout", "900");
  }

  async checkDocuments(): Promise<void> {
    for (const { id, content, recipient } of this.#documents)
      for (const member of [this.#nodes[0], recipient])
        if (content !== undefined) await expectContent(member, id, content);
        else
          assert.partialDeepStrictEqual(await createDocumentClient(member).status(id), {
            state: "erased",
            heldFiles: [],
          });
  }

  /** Completes the backup, and executes all its blocks again. */
  async checkBackup(): Promise<void> {
    const { height, id } = (await this.#nodes[0].fetchStatus()).irreversible;
    await this.backUp();
    await this.#run("backup", "verify", "backup", "--trust", `${height}:${id}`);
  }

  /** Creates a client that prefers the node of this index, and fails over to the others. */
  #createClient(index: number): CairnClient {
    const urls = this.#nodes.map(({ url }) => url);
    return new CairnClient([...urls.slice(index), ...urls.slice(0, index)]);
  }

  /** Makes a call with the client's default lifetime and time limit, and records its outcome. */
  async #placeOrder(client: CairnClient, index: number): Promise<void> {
    const order = this.#buyers.signOrder();
    const [outcome] = await client.submitMany([order]);
    if (outcome.status === "irreversible" && outcome.receipt?.ok) this.acknowledged.push(order.id);
    else this.failed.push(`${new Date().toJSON()}, node${index}: ${JSON.stringify(outcome)}`);
  }

  #awaitOrders(): Promise<unknown> {
    return waitUntil("enough orders", async () => this.acknowledged.length >= BACKGROUND_ORDERS);
  }

  #run(...words: string[]): Promise<string> {
    return runProgram(process.execPath, [CAIRN, ...words], { cwd: this.#home, withinMs: COMMAND_TIMEOUT_MS });
  }
}

/** Returns the flags with which the producer of this index starts. */
export function chooseFlags(index: number): readonly string[] {
  return index === 0 ? SNAPSHOTS : PRUNING;
}

/** Tries again while the member's node is down or behind. */
function expectContent(member: NodeProcess, id: string, content: Buffer): Promise<unknown> {
  return waitUntil(`the document ${id} at ${member.node.name}`, async () => {
    try {
      const { stream } = await createDocumentClient(member).open(id, { timeoutMs });
      assert.ok(content.equals(await new Response(stream).bytes()), `${id} has another content`);
      return true;
    } catch (error) {
      if (error.code === "UNREACHABLE" || error.code === "DOCUMENTS_BEHIND") return false;
      throw error;
    }
  });
}

/** Asks rarely, to leave the processors to the nodes. */
function waitUntil(what: string, isReached: () => Promise<boolean>): Promise<unknown> {
  return poll(what, timeoutMs, async () => (await isReached()) || sleep(ASK_EVERY_MS));
}
