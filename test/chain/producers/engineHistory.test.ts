import { expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { getEngineAt, buildEngineHistory } from "../../../chain/producers/engineHistory.ts";
import { makeJointSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

it("The old engine commits all blocks of a change, and a change of the producers alone keeps the engine", () => {
  const [first, grown] = [makeConfiguration(KEYS.slice(0, 3)), makeConfiguration(KEYS.slice(0, 4))];
  const [bft, raft] = (["bft", "raft"] as const).map((engine) => makeConfiguration(KEYS, {}, engine));
  const history = buildEngineHistory("raft", [
    { from: 0, sets: makeSingleSet(first) },
    { from: 4, sets: makeJointSets(first, grown, 3) },
    { from: 6, sets: makeSingleSet(grown) },
    { from: 9, sets: makeJointSets(grown, bft!, 8) },
    { from: 11, sets: makeSingleSet(bft!) },
    { from: 20, sets: makeJointSets(bft!, raft!, 19) },
    { from: 25, sets: makeSingleSet(raft!) },
  ]);
  expect(history).toEqual([
    { from: 0, engine: "raft" },
    { from: 11, engine: "bft" },
    { from: 25, engine: "raft" },
  ]);
  expect([0, 10, 11, 24, 25, 1e9].map((height) => getEngineAt(history, height))).toEqual([
    "raft",
    "raft",
    "bft",
    "bft",
    "raft",
    "raft",
  ]);
});
