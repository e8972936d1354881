/** Faults by which a node that is not admitted gets a link, or an admitted node gets none (docs/design/network.md). */
import type { MutationSpec } from "./runner.ts";

const GATE = "consensus/membership/memberAdmission.ts";
const MEMBERS = "consensus/membership/membership.ts";
const LATER = "consensus/membership/producerChangeTree.ts";
const tag = "private";
const tests = ["test/sim/scenarios/network/privateChains.test.ts"];
const DRAWN = ["test/sim/scenarios/network/followerDecisions.test.ts"];
const REAL_NODES = ["test/node/private/privateChain.test.ts"];
const SWEEP = { private: "on", changes: "on", followers: "2..3", maxSeeds: 30 } as const;

export const PRIVATE_CHAINS: readonly MutationSpec[] = [
  {
    tag,
    name: "every peer is admitted",
    file: MEMBERS,
    find: "if (!this.#isPrivate || this.isAdmitted(key)) return undefined;",
    replace: "if (key !== '') return undefined;",
    ...SWEEP,
  },
  {
    tag,
    name: "a removed node keeps the links that it has",
    file: GATE,
    find: "if (refusal === undefined) this.#sendUpdates(connection);",
    replace: "if (refusal !== '') this.#sendUpdates(connection);",
    ...SWEEP,
  },
  {
    tag,
    name: "a node shows no proof of the present producers",
    file: GATE,
    find: "frames.push(...page.map((step) => ({ step })));",
    replace: "",
    tests,
  },
  {
    tag,
    name: "a restart forgets proofs and lists",
    file: GATE,
    find: "if (frame.ok) this.#applyFrame(frame.value);",
    replace: "",
    tests,
  },
  {
    tag,
    name: "a new key signs without the revocations of the key that it replaces",
    file: MEMBERS,
    find: "...after(earlier)]",
    replace: "...after([])]",
    tests: DRAWN,
  },
  {
    tag,
    name: "the next key of a rotation signs without the revocations of the present key",
    file: MEMBERS,
    find: "...after([self])]",
    replace: "...after([])]",
    tests: DRAWN,
  },
  {
    tag,
    name: "producers keep the lists of former producers to themselves",
    file: MEMBERS,
    find: "? this.formerLists : []",
    replace: "? [] : []",
    tests: DRAWN,
  },
  {
    tag,
    name: "the list of a removed producer counts",
    file: MEMBERS,
    find: ".filter(({ producer }) => this.#producers.has(producer))",
    replace: "",
    tests,
  },
  {
    tag,
    name: "the signatures of a list are not checked",
    file: MEMBERS,
    find: "if (!news.every(isSigned)) return false;",
    replace: "",
    tests,
  },
  {
    tag,
    name: "the old key of a rotation stays admitted",
    file: MEMBERS,
    find: "at: Number.MAX_SAFE_INTEGER, admitted: false",
    replace: "at: Number.MAX_SAFE_INTEGER, admitted: true",
    tests,
  },
  {
    tag,
    name: "the signatures of a proof are not checked",
    file: LATER,
    find: 'if (!claims.every(verify)) return "forged";',
    replace: "",
    tests,
  },
  {
    tag,
    name: "the old set loses its links when a change has begun",
    file: LATER,
    find: "(end === undefined ? sets : sets.slice(-1))",
    replace: "sets.slice(-1)",
    tests,
  },
  {
    tag,
    name: "a stranger is told the name of the node",
    file: "net/link/session.ts",
    find: "gate?.isPrivate === true ? redactInit(init) : this.#init",
    replace: "gate?.isPrivate === true ? { ...redactInit(init), name: init.name } : this.#init",
    tests: REAL_NODES,
  },
  {
    tag,
    name: "a producer changes its list as often as it likes",
    file: GATE,
    find: "changes >= LIST_CHANGES_PER_TICK",
    replace: "changes < 0",
    tests,
  },
];
