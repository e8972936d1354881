import { expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { engineAt, engineHistory } from "../../../chain/producers/engineHistory.ts";
import { jointSets, singleSet } from "../../../chain/producers/producerSets.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

it("The old engine commits all blocks of a change, and a change of the producers alone keeps the engine", () => {
  const [first, grown] = [makeConfiguration(KEYS.slice(0, 3)), makeConfiguration(KEYS.slice(0, 4))];
  const [bft, raft] = (["bft", "raft"] as const).map((engine) => makeConfiguration(KEYS, {}, engine));
  const history = engineHistory("raft", [
    { from: 0, sets: singleSet(first) },
    { from: 4, sets: jointSets(first, grown, 3) },
    { from: 6, sets: singleSet(grown) },
    { from: 9, sets: jointSets(grown, bft!, 8) },
    { from: 11, sets: singleSet(bft!) },
    { from: 20, sets: jointSets(bft!, raft!, 19) },
    { from: 25, sets: singleSet(raft!) },
  ]);
  expect(history).toEqual([
    { from: 0, engine: "raft" },
    { from: 11, engine: "bft" },
    { from: 25, engine: "raft" },
  ]);
  expect([0, 10, 11, 24, 25, 1e9].map((height) => engineAt(history, height))).toEqual([
    "raft",
    "raft",
    "bft",
    "bft",
    "raft",
    "raft",
  ]);
});
