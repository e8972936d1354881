/** Lets a seed draw what the users and operators of the treasury do, in a simulated cluster that runs its packed code. */
import type { Application, StateView } from "../../../../chain/execution/application.ts";
import { ENGINE_NAMES } from "../../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { encodePayload } from "../../../../src/application/json.ts";
import { readStateVersion } from "../../../../src/application/upgrading/migrationRecord.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { getAuthorKey } from "../../../../tools/sim/workload.ts";
import { FakeSignatures } from "../../../../tools/sim/world/fakeSignatures.ts";
import { SeededRandom } from "../../../../tools/sim/world/seededRandom.ts";
import { type Books, type Flag, FLAGS, isTroubledBy, PETTY_EUROS } from "./books.ts";

const LONGEST_WAIT_MS = 20_000;
const ORGANISATIONS = ["north", "south", "east", "west"];
const KEYS = Array.from({ length: 200 }, (_, author) => getAuthorKey(new FakeSignatures(), author));

/** The first keys are those of the administrators, two in each organisation. */
const getAdmin = (organisation: string, which = 0): string => KEYS[2 * ORGANISATIONS.indexOf(organisation) + which]!;

interface Account {
  readonly name: string;
  readonly organisation: string;
  readonly roles: readonly string[];
  readonly keys: readonly string[];
  readonly suspended?: object;
}

export function ask<T>(code: Application, name: string, state: StateView, time: number): T {
  const version = readStateVersion(state);
  const answer = code.ask!(name, {}, state, { height: 0, time, now: time, version, rules: RULES_VERSION });
  if (!answer?.ok) throw new Error(`the query ${name} has failed: ${JSON.stringify(answer)}`);
  return answer.value as T;
}

/** Returns the cluster after its last upgrade, when the deadlines of all payments have passed. */
export function drawRun(code: Application, hasInbox: boolean, seed: number): Cluster {
  const random = SeededRandom.createNamedStream(seed, "treasury");
  const found = (name: string) => [name, { title: name, admins: { ann: getAdmin(name), bob: getAdmin(name, 1) } }];
  const tested = {
    application: () => code,
    firstVersion: 1,
    initialState: { organisations: Object.fromEntries(ORGANISATIONS.map(found)) },
    next: () => ({ payload: encodePayload([]), author: 0 }),
    invariant: () => undefined,
  };
  const cluster = Cluster.open(3, { seed, engine: random.pick(ENGINE_NAMES), changes: "proposed", tested });
  const { simulation } = cluster;
  let [node, usedKeys] = [cluster.node(0), 2 * ORGANISATIONS.length];

  const head: StateView = {
    get: (key) => node.replica.ledger.state.read(key, "head"),
    range: (start, end, limit, reverse) => node.replica.ledger.state.readRange(start, end, limit, "head", reverse),
  };
  const answers = new Map<string, unknown>();
  const query = <T>(name: string): T =>
    answers.getOrInsertComputed(`${name} ${node.replica.ledger.head.id}`, () =>
      ask(code, name, head, node.timeMs),
    ) as T;
  const listStaff = () => query<Account[]>("listAccounts").filter(({ name }) => name.includes("/clerk"));
  const listClerks = () => listStaff().filter(({ roles, keys }) => roles.length > 0 && keys.length > 0);
  const listPayments = () => query<Books>("books").waiting.filter(({ operation }) => operation === "pay");

  const submit = (key: string, operations: object): void => {
    const bytes = simulation.workload.makeSignedTransaction(node, encodePayload(operations), KEYS.indexOf(key));
    simulation.workload.submit(node, [bytes]);
  };
  const withOne = <T>(list: readonly T[], use: (one: T) => void): void => {
    if (list.length > 0) use(random.pick(list));
  };
  const drawPayment = () => ({
    euros: random.integer(1, random.chance(0.1) ? PETTY_EUROS : readStateVersion(head) === 1 ? 100 : 60),
    payee: random.pick(ORGANISATIONS.slice(1)),
    until: node.timeMs + random.pick([300, LONGEST_WAIT_MS, LONGEST_WAIT_MS]),
  });
  const byClerk = (operations: object) => withOne(listClerks(), ({ keys }) => submit(keys[0]!, operations));
  const openPayments = (length: number) => byClerk(Array.from({ length }, () => ({ pay: drawPayment() })));
  const decide = (verb: "approve" | "decline", payments = listPayments()): void =>
    withOne(payments, ({ request, input }) => submit(getAdmin(input.payee, random.below(2)), { [verb]: { request } }));
  const decideSeveral = (inList: boolean): void =>
    withOne(listPayments(), ({ input: { payee } }) => {
      const own = random.shuffled(listPayments().filter(({ input }) => input.payee === payee));
      const requests = own.slice(0, 2).map(({ request }) => request);
      const list = requests.map((request) => ({ [random.pick(["approve", "decline"])]: { request } }));
      submit(getAdmin(payee), inList ? list : { approveEach: { requests } });
    });
  const withdraw = (): void =>
    withOne(listPayments(), ({ request, requester }) => {
      const key = listClerks().find(({ name }) => name === requester)?.keys[0];
      if (key) submit(key, { withdrawApproval: { request } });
    });
  const setFlag = (name: Flag, isUp: boolean): void => submit(getAdmin("south"), { flag: { name, isUp } });
  const trouble = (flag: Flag, verb: "approve" | "decline"): void => {
    const troubled = listPayments().filter(({ input }) => isTroubledBy(flag, input.euros));
    setFlag(flag, true);
    cluster.advance(10);
    decide(verb, troubled);
    if (random.chance(flag === "stuck" ? 0.2 : 0.8)) setFlag(flag, false);
  };
  /** Changes an account. An approval follows at once, so that it can come before the chain has recorded the endings. */
  const change = (operation: string, more = {}, accounts = listClerks()): void =>
    withOne(accounts, ({ name, organisation }) => {
      submit(getAdmin(organisation), { [operation]: { account: name, ...more } });
      const own = listPayments().filter(({ requester }) => requester === name);
      decide("approve", own);
    });
  /** Approves the requests of administrators, and replaces the clerks who have left. */
  const administer = (): void => {
    for (const { request, operation, requester } of query<Books>("books").waiting) {
      const approvers = operation === "removeOrganisation" ? ["south", "east"] : [requester.split("/")[0]!];
      if (operation !== "pay") for (const name of approvers) submit(getAdmin(name, 1), { approve: { request } });
    }
    if (listClerks().length >= 3) return;
    const addAccount = { name: `clerk${usedKeys}`, roles: ["clerk"], key: KEYS[usedKeys++] };
    submit(getAdmin(random.pick(["north", "north", "west"])), { addAccount });
  };
  /** A migration lasts only some blocks, so they get more than their share of endings. */
  const upgrade = (application: number): void => {
    openPayments(12);
    cluster.advance(10);
    simulation.proposeVersions(node.index, { application });
    for (let left = random.integer(3, 8); left > 0; left--) {
      decide("approve");
      random.pick([withdraw, () => decide("approve")])();
      cluster.advance(20);
    }
  };
  const restart = (nodes: readonly number[]): void => {
    for (const index of nodes) simulation.restart(index);
    cluster.awaitLeader(undefined, LONGEST_WAIT_MS);
  };

  /** Under each version, each action happens this many times, in a drawn order. */
  const actions: [times: number, act: () => void][] = [
    [5, () => byClerk({ pay: drawPayment() })],
    [5, () => openPayments(4)],
    [2, () => withOne(listPayments(), ({ input }) => byClerk({ pay: input }))],
    [4, () => decide("approve")],
    [2, () => decide("decline")],
    [2, withdraw],
    [1, () => decideSeveral(true)],
    [2, () => decideSeveral(!hasInbox)],
    [1, () => trouble("closed", "approve")],
    [1, () => trouble("strict", "approve")],
    [1, () => trouble("stuck", "decline")],
    [3, () => setFlag(random.pick(FLAGS), false)],
    [3, () => withOne(query<Books>("books").unreleased, ({ request }) => byClerk({ retryRelease: { request } }))],
    [1, () => change(...random.pick<[string, object?]>([["removeAccount"], ["setRoles", { roles: [] }]]))],
    [1, () => change("replaceKeys", { key: KEYS[usedKeys++] })],
    [1, () => change("suspendAccount")],
    [
      1,
      () =>
        change(
          "liftSuspension",
          {},
          listStaff().filter(({ suspended }) => suspended),
        ),
    ],
    [1, () => restart(cluster.up)],
    [1, () => restart([random.pick(cluster.up)])],
  ];

  const removalVersion = random.integer(2, code.version);
  for (let version = 1; version <= code.version; version++) {
    const deck = random.shuffled(actions.flatMap(([times, act]) => Array<() => void>(times).fill(act)));
    for (const [step, act] of deck.entries()) {
      node = cluster.node(random.pick(cluster.up));
      // A restart can lose a proposal, so it is repeated.
      if (step % 8 === 0 && node.replica.ledger.state.getVersionsAt("head").application < version) upgrade(version);
      if (step === 24 && version === removalVersion)
        submit(getAdmin("north"), { removeOrganisation: { name: "west" } });
      if (step % 4 === 0) administer();
      act();
      cluster.advance(random.pick([0, 5, 20, 100]));
    }
  }
  cluster.advance(2 * LONGEST_WAIT_MS);
  cluster.awaitConvergence();
  return cluster;
}
