/** Two chains with the same transactions. One migrates in the background, and the other in one step at each switch. */
import { expect } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../../chain/constants.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { DuplicateWindow } from "../../../chain/execution/duplicateWindow.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { SCHEDULE_PREFIX } from "../../../chain/execution/schedule.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { type ProducerSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { State } from "../../../chain/state/state.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { readMigrationProgress, readStateVersion } from "../../../src/application/upgrading/migrationRecord.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";

const hashText = (text: string): string => sha256Hex(utf8(text));

export class Chain {
  readonly state = new State({ get: () => undefined, range: () => [] }, -1);
  /** Errors of migrations that the chain has rolled back. */
  readonly errors: string[] = [];
  readonly #named: Application[] = [];
  #height = 0;
  #application!: Application;
  #sets!: ProducerSets;
  #setsBefore: ProducerSets;

  /** The rules that the next call of `name` puts in force. */
  rules: number;
  limits = DEFAULT_LIMITS;

  constructor(first: Application, rules = RULES_VERSION) {
    this.rules = rules;
    this.name(first, 1);
    this.#setsBefore = this.#sets;
    this.state.beginBlock(0);
    first.initialize(null, this.state, 1);
    this.state.commitTransaction();
    this.state.endBlock();
  }

  /** Puts code in force from the next block on. Several producers of trusted code run no calls. */
  name(application: Application, version: number, hasCalls = true): void {
    this.#named.push(application);
    const producers = (hasCalls ? ["one"] : ["one", "two"]).map(hashText);
    const terms = hasCalls ? { code: application.code ?? hashText(`code ${this.#named.indexOf(application)}`) } : {};
    this.#application = application;
    this.#sets = makeSingleSet(
      makeConfiguration(producers, { rules: this.rules, application: version }, undefined, terms),
    );
  }

  get #context() {
    const [height, time] = [this.#height, 1_000 * this.#height];
    return { height, time, now: time, rules: this.rules, version: this.#sets.current.versions.application as number };
  }

  /** Makes a block with at most one transaction, and gives its receipt. */
  addBlock(pick?: (block: BlockExecution) => Uint8Array | undefined): string | undefined {
    this.#height++;
    const { height, time } = this.#context;
    const block = new BlockExecution(
      {
        application: this.#application,
        engine: "raft",
        limits: this.limits,
        versions: { rules: this.rules, application: 1 },
        terms: undefined,
        state: this.state,
        duplicates: new DuplicateWindow(0),
        isTrial: true,
        unprepared: (error) => this.errors.push((error as Error).message),
      },
      { height, time, parentTime: time - 1, view: 1, sets: this.#sets, setsBefore: this.#setsBefore },
    );
    this.#setsBefore = this.#sets;
    const bytes = pick?.(block);
    const receipt = bytes && block.apply(bytes, computeTransactionId(bytes), 0);
    block.finish(hashText(""));
    if (receipt?.ok === false) throw new Error(receipt.error.code);
    return receipt && Buffer.from(receipt.value).toString();
  }

  edit(write: (state: State) => void): void {
    this.addBlock(() => {
      write(this.state);
      this.state.commitTransaction();
      return undefined;
    });
  }

  submit(json: unknown): string | undefined {
    const nonce = new Uint8Array(NONCE_BYTES);
    return this.addBlock(() =>
      encodeTransaction({ payload: encodePayload(json), nonce, expiresAt: this.#context.time }),
    );
  }

  screen(json: unknown): unknown {
    return this.#application.screen?.(encodePayload(json), this.state, this.#context);
  }

  ask(name: string, input: unknown): unknown {
    try {
      return JSON.parse(JSON.stringify(this.#application.ask?.(name, input, this.state, this.#context)));
    } catch (error) {
      return (error as Error).name;
    }
  }

  /** All keys of the application, with their values. */
  dump(): string[] {
    const rows = this.state.range("\0", undefined, Infinity).filter(({ key }) => !key.startsWith(SCHEDULE_PREFIX));
    return rows.map(({ key, value }) => `${escape(key)} ${fromUtf8(value)}`);
  }
}

export class TwinChains {
  readonly tested: Chain;
  readonly #twin: Chain;
  #reference: Application;

  constructor(first: Application) {
    this.tested = new Chain(first);
    this.#twin = new Chain(first);
    this.#reference = first;
  }

  get migration(): ReturnType<typeof readMigrationProgress> {
    return readMigrationProgress(this.tested.state);
  }

  get version(): number {
    return readStateVersion(this.tested.state);
  }

  /** @param tested the same application as the tested chain runs it */
  upgrade(application: Application, { tested = application, hasCalls = true } = {}): void {
    this.#reference = application;
    this.tested.name(tested, application.version, hasCalls);
    this.tested.addBlock();
    this.#follow();
  }

  /** @returns whether a piece was due */
  runPiece(): boolean {
    const receipt = this.tested.addBlock((block) => block.findNextCall()?.bytes);
    this.#follow();
    return receipt !== undefined;
  }

  runUntil(isReached: () => boolean): void {
    while (!isReached()) expect(this.runPiece(), this.migration?.failure?.message).toBe(true);
  }

  #follow(): void {
    if (this.version !== readStateVersion(this.#twin.state)) this.#twin.name(this.#reference, this.version, false);
    this.#twin.addBlock();
    expect(this.#twin.errors).toEqual([]);
  }

  /** Does the same on both chains, and expects the same answer. */
  compare<T>(act: (chain: Chain) => T): T {
    const answer = act(this.tested);
    expect(answer).toEqual(act(this.#twin));
    return answer;
  }

  finish(version: number): void {
    this.runUntil(() => this.migration === undefined);
    expect([this.runPiece(), this.version]).toEqual([false, version]);
    this.compare((chain) => chain.dump());
  }
}
