/** Exports of the playground: tests and pictures that repeat a run exactly. */
import { expect, it } from "vitest";
import { type Description, readDescription, writeDescription } from "../../tools/playground/run/runDescription.ts";
import { exportScenarioTest, exportSvg } from "../../tools/playground/run/export.ts";
import { PlaygroundRun } from "../../tools/playground/run/playgroundRun.ts";
import { calmNetwork, Cluster } from "../../tools/sim/scenarios/cluster.ts";
import type { Simulation } from "../../tools/sim/simulation.ts";

function described(text: string): Description {
  const read = readDescription(text);
  if (!read.ok) throw new Error(read.error);
  return read.value;
}

/** Runs an exported test without its imports, and returns its simulation. */
function runScenario(text: string): Simulation {
  let made: Cluster | undefined;
  const clusters = { closed: (...options: Parameters<typeof Cluster.closed>) => (made = Cluster.closed(...options)) };
  const code = text.replace(/^import .*$/gm, "");
  // oxlint-disable-next-line typescript/no-implied-eval -- the text is code
  new Function("it", "calmNetwork", "Cluster", code)((_: string, test: () => void) => test(), calmNetwork, clusters);
  return (made as unknown as Cluster).simulation;
}

const ACTIONS = [
  "0.8:restart.0",
  "0.9:slow.0.3",
  "1:submit.1",
  "1.1:cut.0.1",
  "1.15:clog.2",
  "1.2:part.0+1.2+3",
  "1.3:kill.3",
  "1.4:mend.0.1",
  "1.5:heal",
  "1.5:kill.0",
  "1.6:loseDisk.4",
  "1.7:slow.0.0",
  "1.8:clock.1.-400",
  "2:restart.0",
  "2:restart.3",
  "2:restart.4",
  "2.2:unclog.2",
  "2.5:propose.0.0+1+2",
];

it.each([
  ["raft4+1;length=4000;load=4", ACTIONS],
  ["vsr3+2;seed=9;latency=5;length=4000", ACTIONS],
  ["raft3+1;length=4000;rules=4", ["0.8:restart.0", "1.5:proposeEngine.0.0+1+2+3.bft", "3:submit.3"]],
  ["bft5;length=4000", [...ACTIONS.slice(0, 4), "1.1:lie.2.twoBlocks", ...ACTIONS.slice(4)]],
])("The exported test of %s has the same trace, with all actions", (network, actions) => {
  const run = new PlaygroundRun(described([network, ...actions].join(";")));
  run.runUntil(Infinity);
  expect(run.violation).toBeUndefined();
  expect(run.description.actions).toHaveLength(actions.length - 1);
  const text = exportScenarioTest(run.description);
  expect(text).toContain(`/** A run of the playground: ${writeDescription(run.description)} */`);
  expect(runScenario(text).trace.digest()).toBe(run.traceHash);
});

it("An exported test does not switch off any rule", () => {
  const text = exportScenarioTest(described("raft3;length=500;off=twoVotes;0.1:kill.0"));
  expect(text).toContain("raft3;length=500;0.1:kill.0 */");
});

it("The exported test of a run of `cairn sim` contains its description", () => {
  expect(exportScenarioTest(described("raft3;seed=8;length=500;faults=wild"))).toContain(
    'const RUN = "raft3;seed=8;length=500;faults=wild";',
  );
});

it("An exported picture has the messages of the given period", () => {
  const picture = exportSvg(described("raft3;1:kill.0"), 990, 1_200);
  expect(picture).toMatch(/^<svg [^]*<\/svg>\n$/);
  expect(picture).toContain("<title>raft3;1:kill.0</title>");
  expect(picture).toContain("crashes");
  expect(picture).toMatch(/>RequestVote view 2</);
  expect(picture).not.toContain("RequestVote view 1<");
});
