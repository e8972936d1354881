/** From rules 9 on, the chain keeps the outcome of each call with an idempotency key in its state [O1] [O3] [O4]. */
import { expect, test } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { computeTransactionId, encodeTransaction } from "../../../chain/block/transaction.ts";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { DuplicateWindow } from "../../../chain/execution/duplicateWindow.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { RECORD_PREFIX } from "../../../chain/outcomes/recordStore.ts";
import { withSeenHeight } from "../../../chain/outcomes/seenHeight.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { State } from "../../../chain/state/state.ts";
import { testGenesis } from "../../fixtures/naiveChain.ts";

const DAY_MS = 86_400_000;
const USED = /^IDEMPOTENCY_KEY_USED: already done/;
const toPayload = (key: string, operation = '{"pay":{}}') => `[${operation},{"cairn.idempotencyKey":"${key}"}]`;

/** Opens a chain whose application returns the payload that it has got, after it has written the key "paid". */
function openChain(rules = 9) {
  const state = new State({ get: () => undefined, range: () => [] }, 0);
  const chain = {
    state,
    height: 0,
    time: 20_000 * DAY_MS,
    /** Number of blocks before a recovery. */
    applicationHeight: 0,
    isEmpty: false,
    writtenKey: "paid",
    countRecords: () => state.range(`${RECORD_PREFIX}0`, `${RECORD_PREFIX}:`, Infinity).length,
    /** Executes a transaction in a block of its own, and returns its receipt or the message of its failure. */
    submit(payload: string, seenHeight?: number, author: string | null = "aa".repeat(32)) {
      const versions = { rules, application: 1 };
      const sets = makeSingleSet(makeConfiguration(["ab".repeat(32)], versions));
      const { applicationHeight, time } = chain;
      const chainId = "11".repeat(32);
      const limits = { ...testGenesis().limits, transactionBytes: 100_000 };
      const setting = {
        application,
        engine: "raft",
        limits,
        versions,
        chainId,
        applicationHeight,
        state,
        isTrial: true,
      };
      const block = new BlockExecution(
        { ...setting, duplicates: new DuplicateWindow(0) },
        { height: ++chain.height, time, parentTime: time - 1, view: 1, sets, setsBefore: sets },
      );
      const nonce = seenHeight === undefined ? new Uint8Array(16) : withSeenHeight(new Uint8Array(16), seenHeight);
      const signed = author && { author, signature: new Uint8Array(64) };
      const bytes = encodeTransaction({ payload: utf8(payload), nonce, expiresAt: time, ...signed });
      const { value: receipt } = block.apply(bytes, computeTransactionId(bytes), 0);
      block.finish("00".repeat(32));
      return decodeFailure(receipt)?.message ?? fromUtf8(receipt);
    },
  };
  const application = {
    execute(payload, access) {
      access.put(chain.writtenKey, utf8("1"));
      if (chain.isEmpty) throw new TransactionFailed("NO_FUNDS", "the account is empty");
      return payload;
    },
  };
  return chain;
}

test.each([
  ['[{"pay":{"n":1.0}},{"cairn.idempotencyKey":"a"}]', '{"pay":{"n":1.0}}'],
  [' [ {"a":1}, {"b":[2]} ,\n{ "cairn.idempotencyKey" : "\\"]\\u0041" } ] \n', '[ {"a":1}, {"b":[2]} ]'],
  [
    '[{"a":",{\\"cairn.idempotencyKey\\":\\"b\\"}]"},{"cairn.idempotencyKey":"a"}]',
    '{"a":",{\\"cairn.idempotencyKey\\":\\"b\\"}]"}',
  ],
  [toPayload("\\u20ac".repeat(255)), '{"pay":{}}'],
])("The application gets %s in its own spelling without the key, and only once", (payload, own) => {
  const chain = openChain();
  expect([chain.submit(payload), chain.submit(payload)]).toEqual([own, expect.stringMatching(USED)]);
});

test.each([
  ['[{"pay":{}},{"cairn\\u002eidempotencyKey":"a"}]', /^INVALID_INPUT: a transaction has one key/],
  ['[{"pay":{}},{"cairn.idempotencyKey":"a","cairn.idempotencyKey":"b"}]', /^INVALID_INPUT: a transaction has one key/],
  ['[{"cairn.idempotencyKey":"a"},{"pay":{}},{"cairn.idempotencyKey":"a"}]', /^INVALID_INPUT: a transaction has one/],
  [toPayload("\\ud800"), /^INVALID_INPUT: an idempotency key is/],
  [toPayload("a", `{"pay":${"[".repeat(20_000)}${"]".repeat(20_000)}}`), /^NOT_AN_OPERATION: .* nested deeper/],
])("A key that cannot protect its call fails it unseen by the application (%#)", (payload, failure) => {
  const chain = openChain();
  expect(chain.submit(payload)).toMatch(failure);
  expect([chain.state.get("paid"), chain.countRecords()]).toEqual([undefined, 0]);
});

test("A key needs a signature, and belongs to its signer", () => {
  const chain = openChain();
  const submitAs = (author: string | null) => chain.submit(toPayload("a"), undefined, author);
  expect(submitAs(null)).toMatch(/^NOT_SIGNED/);
  expect([submitAs("aa".repeat(32)), submitAs("bb".repeat(32))]).toEqual(['{"pay":{}}', '{"pay":{}}']);
});

test("Under rules 8, the application gets the key, and the chain writes nothing", () => {
  const chain = openChain(8);
  expect([chain.submit(toPayload("a")), chain.countRecords()]).toEqual([toPayload("a"), 0]);
});

test("A failure decides the attempts whose senders had not seen its block, and no others", () => {
  const chain = openChain();
  chain.isEmpty = true;
  const failures = ["seen", "unmarked", "recovered"].map((key) => [chain.submit(toPayload(key), 0), chain.height]);
  const [[failure, height]] = failures;
  expect([failure, chain.state.get("paid")]).toEqual(["NO_FUNDS: the account is empty", undefined]);
  chain.isEmpty = false;
  expect([chain.submit(toPayload("seen"), height - 1), chain.state.get("paid")]).toEqual([failure, undefined]);
  expect(chain.submit(toPayload("seen"), height)).toBe('{"pay":{}}');
  expect(chain.submit(toPayload("seen"), height - 1)).toMatch(USED);
  expect(chain.submit(toPayload("unmarked"))).toBe('{"pay":{}}');
  chain.applicationHeight = 1_000;
  expect(chain.submit(toPayload("recovered"), 0)).toBe(failure);
  chain.isEmpty = true;
  chain.submit(toPayload("recovered"), 1_000);
  chain.isEmpty = false;
  expect(chain.submit(toPayload("recovered"), 1_000)).toBe(failure);
});

test.each(Array.from({ length: 9 }, (_, day) => day))(
  "A key of day %i outlasts a week and a jump of a year, and lapses within 16 days with records",
  (firstDay) => {
    const chain = openChain();
    const passDays = (count: number) => {
      for (let day = 0; day < count; day++) {
        chain.time += DAY_MS;
        chain.submit(toPayload(`filler ${chain.height}`));
      }
    };
    passDays(firstDay);
    chain.submit(toPayload("a"));
    chain.time += 365 * DAY_MS;
    passDays(1);
    // A reset of the time follows.
    chain.time -= 366 * DAY_MS;
    chain.submit(toPayload("after the reset"));
    passDays(7);
    expect(chain.submit(toPayload("a"))).toMatch(USED);
    passDays(8);
    expect(chain.submit(toPayload("a"))).toBe('{"pay":{}}');
  },
);

test("The number of records stops growing once they lapse, and falls when the calls become fewer", () => {
  const chain = openChain();
  const passDay = (calls: number) => {
    chain.time += DAY_MS;
    for (let call = 0; call < calls; call++) chain.submit(toPayload(`${chain.height}`));
    return chain.countRecords();
  };
  const counts = Array.from({ length: 50 }, () => passDay(10));
  expect(Math.max(...counts)).toBe(160);
  expect(Array.from({ length: 100 }, () => passDay(2)).at(-1)).toBeLessThanOrEqual(32);
});

test("No application can write a record", () => {
  const chain = openChain();
  chain.writtenKey = `${RECORD_PREFIX}00000k`;
  expect(chain.submit('{"pay":{}}')).toMatch(/^RESERVED_KEY/);
});
