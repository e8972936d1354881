/**
 * Tells which version of the application has executed a transaction. The blocks do not show that: the earlier version
 * still serves while a migration builds, and after one has failed. So a node notes each switch that it executes.
 */
import { join } from "node:path";
import { z } from "zod";
import { fromUtf8 } from "../../../base/bytes.ts";
import type { Block } from "../../../chain/block/block.ts";
import { listElements } from "../../../chain/block/byteList.ts";
import { getScheduledTime } from "../../../chain/block/scheduledCall.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import { findActiveVersion, MIGRATION_CALL, readStateVersion } from "../../application/upgrading/migrationRecord.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { describeWriteError, getSystemErrorCode } from "../../system/systemError.ts";
import { readJsonValue } from "../../system/textFile.ts";

const VERSIONS_FILE = "application-versions.json";

/** A version serves from this transaction on. Unless `isSwitch`, it may have begun in blocks that the node has not seen. */
const beginningSchema = z.object({ version: z.int(), height: z.int(), index: z.int(), isSwitch: z.boolean() });
const fileSchema = z.object({ chainId: z.string(), versions: z.array(beginningSchema) });
type Beginning = z.output<typeof beginningSchema>;

const PIECE_PAYLOAD = JSON.stringify({ [MIGRATION_CALL.name]: MIGRATION_CALL.input });

interface ServingVersionsHost {
  readonly dir: string;
  readonly chainId: string;
  /** A version that no block of the chain is below. */
  readonly lowest: number;
  readonly ledger: Ledger;
  /** Returns the version that the chain names for a block, which the serving one never exceeds. */
  readonly getNamedVersion: (height: number) => number;
  /** Returns the named version of a block, or the one that the chain has kept after a failed migration. */
  readonly getVersionInForce: (height: number, stateAfter: Pick<StateView, "get">) => number;
  warn(message: string): void;
}

export class ServingVersions {
  readonly #host: ServingVersionsHost;
  readonly #file: string;
  /** One element for each version, ascending. */
  readonly #beginnings: Beginning[];
  /** Height of the last irreversible block that was processed. */
  #height: number;

  constructor(host: ServingVersionsHost) {
    this.#host = host;
    this.#file = join(host.dir, VERSIONS_FILE);
    this.#height = host.ledger.irreversible.height;
    const present = this.#readPresentVersion();
    // After a crash, the file can be ahead of the irreversible block. The node then sees those switches again.
    const stored = this.#read().filter(({ version }) => version <= present);
    this.#beginnings = [{ version: host.lowest, height: 0, index: 0, isSwitch: true }, ...stored];
    this.#add({ version: present, height: this.#height + 1, index: 0, isSwitch: false });
  }

  /** Finds the version of an irreversible transaction; undefined if that depends on a switch that the node has not seen. */
  find({ height, index }: TransactionPlace): number | undefined {
    const at = this.#beginnings.findLastIndex((each) => (each.height - height || each.index - index) <= 0);
    const { version } = this.#beginnings[at] as Beginning;
    const isSure = this.#beginnings[at + 1]?.isSwitch !== false || this.#host.getNamedVersion(height) === version;
    return isSure ? version : undefined;
  }

  /** Notes the switches in the blocks that have become irreversible, before their changes are flushed. */
  onIrreversible(): void {
    const { ledger, getNamedVersion } = this.#host;
    const first = this.#height + 1;
    this.#height = ledger.irreversible.height;
    const present = this.#readPresentVersion();
    if (!this.#isNew(present)) return;
    for (let height = first; height <= this.#height; height++) {
      const node = ledger.getOnHeadBranch(height) ?? ledger.unflushed.at(height);
      if (node?.execution === undefined) continue;
      const isNewlyNamed = height === 1 || getNamedVersion(height) !== getNamedVersion(height - 1);
      if (isNewlyNamed || node.execution.undo.has(VERSION_KEY)) this.#addSwitch(node.block, isNewlyNamed);
    }
    this.#add({ version: present, height: this.#height + 1, index: 0, isSwitch: false });
  }

  #addSwitch(block: Block, isNewlyNamed: boolean): void {
    const readAfter = (at: number): number => this.#readVersion(at, this.#host.ledger.state.getStateAfter(at));
    const { height } = block.header;
    // A migration in one step precedes all transactions. One in the background switches within its piece.
    const index = findMigrationPiece(block) + 1;
    const mayBeBoth = index > 0 && isNewlyNamed;
    const isSwitch = !mayBeBoth && readAfter(height - 1) === this.#getNewestVersion();
    this.#add({ version: readAfter(height), height, index, isSwitch });
  }

  #getNewestVersion(): number {
    return (this.#beginnings.at(-1) as Beginning).version;
  }

  #readPresentVersion(): number {
    return this.#readVersion(this.#height, { get: (key) => this.#host.ledger.state.read(key, "irreversible") });
  }

  /** Reads the version that serves at the end of a block. A hand-written application stores none in its state. */
  #readVersion(height: number, stateAfter: Pick<StateView, "get">): number {
    // The genesis of a recovered chain can name a version whose migration begins in block 1.
    if (height === 0) return readStateVersion(stateAfter);
    return findActiveVersion(stateAfter, this.#host.getVersionInForce(height, stateAfter));
  }

  /** An application can write any value to the keys of its migration, so the chain's version bounds it. */
  #isNew(version: number): boolean {
    return (
      Number.isInteger(version) &&
      version > this.#getNewestVersion() &&
      version <= this.#host.getNamedVersion(this.#height)
    );
  }

  #add(beginning: Beginning): void {
    if (!this.#isNew(beginning.version)) return;
    this.#beginnings.push(beginning);
    const content = { chainId: this.#host.chainId, versions: this.#beginnings.slice(1) };
    try {
      writeAtomically(this.#file, `${JSON.stringify(content, null, 2)}\n`);
    } catch (error) {
      this.#host.warn(`${describeWriteError(this.#file, error)}; after a restart, some events lack their version`);
    }
  }

  #read(): Beginning[] {
    try {
      const { chainId, versions } = fileSchema.parse(readJsonValue(this.#file));
      return chainId === this.#host.chainId ? versions : [];
    } catch (error) {
      if (getSystemErrorCode(error) !== "ENOENT")
        this.#host.warn(`${this.#file} cannot be read, so some events lack their version; copy it from another node`);
      return [];
    }
  }
}

/** Returns the index of a block's piece of a migration, or -1. A block has at most one, among its leading calls [Q2]. */
function findMigrationPiece({ transactions }: Block): number {
  return listElements(transactions).findIndex((bytes) => {
    const call = decodeTransaction(bytes);
    return call.ok && getScheduledTime(call.value) !== undefined && fromUtf8(call.value.payload) === PIECE_PAYLOAD;
  });
}
