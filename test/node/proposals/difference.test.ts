/** The difference that approvers are shown. */
import { expect, it } from "vitest";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import {
  formatDifferenceLines,
  type GovernedSettings,
  diffProposal,
} from "../../../chain/producers/producerDifference.ts";

const entry = (digit: string, name: string, address = "host:1") => ({ key: digit.repeat(64), name, address });
const [ANN, BOB, CAT, DAN] = [entry("a", "ann"), entry("b", "bob"), entry("c", "cat"), entry("d", "dan")];
const BEFORE: GovernedSettings = {
  producers: [ANN, BOB, CAT, DAN],
  engine: "bft",
  versions: { rules: 5, application: 1 },
  terms: { private: true },
};
const NEW_KEY = "e".repeat(64);
const AS_BEFORE = "tolerates: 1 Byzantine failure among 4 producers, as before";

it.each<[string, Partial<ProducerProposal>, string[]]>([
  [
    "a producer that leaves",
    { producers: [ANN, BOB, CAT] },
    ["leaves: dan (dddddddddddd)", "tolerates: 1 Byzantine failure among 4 producers -> no failure among 3 producers"],
  ],
  [
    "a new key under an old name",
    { producers: [ANN, BOB, CAT, entry("e", "dan")] },
    [`new key: dan (dddddddddddd) leaves, and another key takes its name: ${NEW_KEY}`, AS_BEFORE],
  ],
  [
    "a newcomer with the name of a producer that stays",
    { producers: [ANN, BOB, CAT, entry("e", "ann")] },
    [
      "leaves: dan (dddddddddddd)",
      `joins: ann at host:1, with the key ${NEW_KEY}`,
      "warning: several keys have the name ann",
      AS_BEFORE,
    ],
  ],
  [
    "a name that imitates output, an address, and the order",
    { producers: [BOB, ANN, entry("c", "cat (0000)", "other:2"), DAN] },
    [
      'name: cat (cccccccccccc) is renamed to "cat (0000)"',
      'address: "cat (0000)" (cccccccccccc): host:1 -> other:2',
      "order: the producers lead in another order",
      AS_BEFORE,
    ],
  ],
  [
    "everything besides the set",
    { engine: 0, rulesVersion: 6, applicationVersion: 2, code: NEW_KEY, private: false, force: true },
    [
      "engine: bft -> raft",
      "rules: version 5 -> 6",
      "application: version 1 -> 2",
      `code: not named -> ${NEW_KEY}`,
      "access: private -> open: anybody who reaches a node's peer port can read and write",
      "forced: the change begins before all new producers can vote",
      "tolerates: 1 Byzantine failure among 4 producers -> 1 crash among 4 producers",
    ],
  ],
  ["nothing for values that are in force", { rulesVersion: 5, private: true }, [AS_BEFORE]],
])("A difference shows %s", (_, proposed, lines) => {
  const proposal = { base: "", changesBefore: 0, producers: BEFORE.producers, ...proposed };
  expect(formatDifferenceLines(diffProposal(BEFORE, proposal)).map((line) => line.join(": "))).toEqual(lines);
});
