/** An application with many kinds of requests, and random transactions and queries for it. */
import { createHash } from "node:crypto";
import type { Application, StateAccess } from "../../../chain/execution/application.ts";

// oxlint-disable-next-line typescript/no-explicit-any -- the application breaks the types on purpose
type Loose = any;

/** Uses only its arguments, so that its source can be packed. Some of its functions change what they are given. */
export function defineDesk(library: Loose, inbox: boolean) {
  const { application, collection, fail, accounts, allow, approvedBy, keepRequests } = library;
  const any = { "~standard": { version: 1, vendor: "none", validate: (value: unknown) => ({ value }) } };
  const run = (input: Loose, { done }: Loose, { caller, approvedBy: names }: Loose) => {
    done.set(input.id, { input, caller, names });
    if (input.fails) fail("REFUSED", "it fails after its write");
    input.id = "changed";
    caller.roles.push("admin");
  };
  const policy = (input: Loose, _: unknown, requester: Loose) => {
    if (input.grabs) requester.roles.push("clerk");
    return input.roleIsNaN ? [{}, { role: Number.NaN }] : input.parties;
  };
  return application("odd", { done: collection() })
    .use(accounts({ roles: ["clerk"], inbox }))
    .operation("all", any, approvedBy(policy, { withinMs: 60 }), run)
    .operation("two", any, approvedBy(policy, { atLeast: 2 }), run)
    .operation("nested", any, approvedBy(policy), (input: Loose, _: unknown, { call }: Loose) => call("two", input))
    .operation("demote", any, allow(), (name: string, { namedAccounts }: Loose) =>
      namedAccounts.set(name, { ...namedAccounts.get(name), keys: [] }),
    )
    .nextVersion({})
    .use(keepRequests(["two", "nested"]));
}

const ORGANISATIONS = ["north", "south", "west"];
const NAMES = ORGANISATIONS.flatMap((each) => ["a", "b", "c", "d"].map((own) => `${each}/${own}`));
const UPGRADE_TIME = 150;
const toKey = (name: string): string => createHash("sha256").update(name).digest("hex");

/**
 * Runs random calls, and returns their outcomes and the last state.
 * @param wrap can observe the accesses to the state
 */
export function runMixedRequests(desk: Application, seed: number, rules: number, wrap = (state: StateAccess) => state) {
  let draws = 0;
  const draw = (count: number): number => Number.parseInt(toKey(`${seed} ${draws++}`).slice(0, 8), 16) % count;
  const pick = <T>(list: readonly T[]): T => list[draw(list.length)]!;
  let entries = new Map<string, Uint8Array>();
  const state = wrap({
    get: (key) => entries.get(key),
    put: (key, value) => void entries.set(key, value),
    delete: (key) => void entries.delete(key),
    range(start, end, limit, reverse) {
      const keys = [...entries.keys()].filter((key) => key >= start && (end === undefined || key < end)).sort();
      return (reverse ? keys.reverse() : keys).slice(0, limit).map((key) => ({ key, value: entries.get(key)! }));
    },
  });
  const listAdmins = (name: string) => ["a", "b", "c", "d"].map((own) => [own, toKey(`${name}/${own}`)]);
  const founders = ORGANISATIONS.map((name) => [name, { title: name, admins: Object.fromEntries(listAdmins(name)) }]);
  desk.initialize({ organisations: Object.fromEntries(founders) }, state, 1, rules);

  const requests = ["0".repeat(64)];
  const pickRequest = () => pick(requests.slice(-4));
  const drawParty = () =>
    pick([
      {},
      { count: 2 },
      { role: "admin", count: 1 + draw(3) },
      { organisation: pick(ORGANISATIONS), role: ["clerk", "admin"] },
      { organisation: [pick(ORGANISATIONS), pick(ORGANISATIONS)] },
      { account: pick(NAMES) },
    ]);
  const drawInput = () => ({
    parties: [pick([{}, { count: 2 }]), ...Array.from({ length: pick([0, 1, 1, 1, 2, 5]) }, drawParty)],
    id: pick(["1", "é"]),
    ...pick([{}, {}, {}, {}, { fails: true }, { grabs: true }, { roleIsNaN: true }, { 10: [1e-50], 9: null }]),
    ...(draw(30) === 0 && { text: pick(["x", "€"]).repeat(11_000) }),
  });
  const drawOperation = (signer: string): object => {
    const account = `${signer.slice(0, -1)}${pick(["c", "d"])}`;
    const kind = draw(100);
    if (kind < 25) return { [pick(["all", "all", "two", "nested"])]: drawInput() };
    if (kind < 75) return { approve: { request: pickRequest() } };
    if (kind < 87) return { approveEach: { requests: [pickRequest(), pickRequest(), pickRequest()] } };
    if (kind < 92) return { [pick(["decline", "withdrawApproval"])]: { request: pickRequest() } };
    if (kind < 98) return { setRoles: { account, roles: pick([[], ["clerk"], ["admin"], ["admin", "clerk"]]) } };
    return pick([{ demote: account }, { removeOrganisation: { name: "west" } }, { removeAccount: { account } }]);
  };

  const outcomes: string[] = [];
  for (let time = 1; time <= 300; time++) {
    const version = time < UPGRADE_TIME ? 1 : 2;
    const upgrade = time === UPGRADE_TIME ? desk.prepare?.(state, version, rules, { height: time, time }) : undefined;
    while (upgrade?.next().done === false);
    const signer = pick(draw(3) === 0 ? NAMES : NAMES.slice(0, 4));
    const json = draw(8) === 0 ? [drawOperation(signer), drawOperation(signer)] : drawOperation(signer);
    const before = new Map(entries);
    let saved = before;
    const savepoint = { set: () => !!(saved = new Map(entries)), rollBack: () => void (entries = new Map(saved)) };
    const context = { height: time, time, view: 1, version, rules, author: toKey(signer), producers: {}, savepoint };
    try {
      const receipt = Buffer.from(desk.execute(Buffer.from(JSON.stringify(json)), state, context as never)).toString();
      outcomes.push(receipt);
      for (const [id] of receipt.matchAll(/(?<="request":")\w{64}/g)) if (!requests.includes(id)) requests.push(id);
    } catch (error) {
      const { name, code, message } = error as Record<string, string>;
      outcomes.push(name === "TransactionFailed" ? `${code}: ${message}` : name!);
      entries = before;
    }
    if (time % 20 === 0)
      for (const filter of [{}, { account: pick(["north/a", "south/b"]) }])
        outcomes.push(JSON.stringify(desk.ask?.("pendingApprovals", filter, state, { ...context, now: time })));
  }
  return { outcomes, entries: [...entries].map(([key, value]) => `${key} ${Buffer.from(value).toString()}`).sort() };
}
