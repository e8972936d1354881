/** Sentences of the playground: they tell correctly what happens in a run, and why. */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../chain/genesis.ts";
import { Narrator } from "../../tools/playground/page/narrator.ts";
import { readDescription } from "../../tools/playground/run/runDescription.ts";
import { PlaygroundRun } from "../../tools/playground/run/playgroundRun.ts";
import { SITUATIONS } from "../../tools/playground/run/examples.ts";

function runOf(name: string, engine: EngineName): PlaygroundRun {
  const read = readDescription(SITUATIONS.find((each) => each.name === name)?.runs[engine] ?? "");
  if (!read.ok) throw new Error(read.error);
  return new PlaygroundRun(read.value);
}

/** Returns the sentences up to the end of the run. It moves in the same steps as on the page. */
function restOf(run: PlaygroundRun, narrator: Narrator): string[] {
  const story: string[] = [];
  while (!run.isOver) {
    run.runUntil(run.nowMs + 8);
    story.push(...narrator.describeChangesSinceLastCall().map(({ text }) => text));
  }
  return story;
}

function storyOf(name: string, engine: EngineName): string[] {
  const run = runOf(name, engine);
  return restOf(run, new Narrator(run));
}

describe("the story", () => {
  it("The story explains why a leader that was cut off loses its last block", () => {
    const story = storyOf("cut-off-leader", "raft").filter((text) => /^(A|E) |block 2/.test(text));
    expect(story).toEqual([
      "A hears from no leader and asks the others to vote for it.",
      "A leads view 1, because 3 of 5 have voted for it.",
      "A makes block 1 and sends it to the others.",
      "A is cut off from B, C, D and E.",
      "A transaction is submitted at A.",
      "A makes block 2, but the block reaches only 1 of 5 disks and needs 3.",
      "E hears from no leader and asks the others to vote for it.",
      "E leads view 2, because 3 of 5 have voted for it. A does not know yet.",
      "E makes block 2b and sends it to the others.",
      "A hears of view 2 and stops leading.",
      "A discards its block 2a, because the others have a newer leader. It was only on 1 of 5 disks and never irreversible. Its transaction waits for a new block.",
      "E makes block 3 with the transaction and sends it to the others.",
    ]);
  });

  it("The story explains once what makes a block irreversible", () => {
    expect(storyOf("cut-off-leader", "raft").filter((text) => / therefore irreversible\./.test(text))).toEqual([
      "Block 1 is on 3 of 5 disks and therefore irreversible. A new leader needs 3 votes, and any 3 include a voter that has it.",
      "Block 2b is on 3 of 5 disks and therefore irreversible.",
      "Block 3 is on 3 of 5 disks and therefore irreversible.",
    ]);
  });

  it("The story explains why a block that is on most disks may still be replaced", () => {
    expect(storyOf("figure-8", "raft")).toContain(
      "D discards its block 2a, because the others have a newer leader. It was on 4 of 5 disks, but got there after the view had ended, which does not make it irreversible.",
    );
  });

  it("The story names the producers before, during and after a change", () => {
    const story = storyOf("joint-consensus", "raft");
    expect(story.filter((text) => / producers/.test(text))).toEqual([
      "A transaction proposes A, D and E as the producers.",
      "The producers change. Until the change is complete, a block needs a quorum of A, B and C and a quorum of A, D and E.",
      "The change is complete. The producers are A, D and E.",
    ]);
  });

  it("The story says what another protocol means for the producers", () => {
    const story = storyOf("other-engine", "raft");
    expect(story).toContain(
      "A transaction proposes A, B, C and D as the producers, and another protocol for them: BFT.",
    );
    expect(story).toContain(
      "The change is complete. The producers are A, B, C and D. The protocol is now BFT, which tolerates 1 Byzantine producer.",
    );
    // The last leader under Raft has no part in the first view under BFT.
    const leads = story.filter((text) => / leads view /.test(text));
    expect(leads).toEqual([expect.stringMatching(/view 1, because 2 of 3/), expect.stringMatching(/view 2, .* turn/)]);
  });

  it("The story tells what a node without its disk has forgotten, and who tells it again", () => {
    const story = storyOf("lost-disk", "vsr");
    expect(story).toContain("A restarts with an empty disk. It does not know how it has voted.");
    expect(story).toContain("A has recovered its state from the others, so it votes again.");
  });

  it("The story names a Byzantine producer, and the nodes that have evidence against it", () => {
    const story = storyOf("liar-caught", "bft");
    expect(story).toContain(
      "B equivocates: it makes two different blocks at height 2 and sends them to different nodes.",
    );
    expect(story.join("\n")).toMatch(/^A, C, D and E can prove that B is Byzantine/m);
    expect(story).toContain(
      "The change is complete. The producers are A, C, D and E. B has been removed: its signatures no longer count.",
    );
  });

  it("The story says why nobody believes a former producer with its old key", () => {
    const told = storyOf("old-keys", "bft").filter((text) => text.includes("old key"));
    expect(new Set(told)).toEqual(
      new Set([
        "A signs another first block with its old key. The block is rejected, because the chain records that B, C, D and E have taken over.",
      ]),
    );
  });

  it("The story has the same sentences again after the run went back", () => {
    const run = runOf("cut-off-leader", "raft");
    const narrator = new Narrator(run);
    const story = restOf(run, narrator);
    run.rewindTo(1_010);
    narrator.rewind();
    const again = restOf(run, narrator);
    expect(again.length).toBeGreaterThan(8);
    expect(again).toEqual(story.slice(-again.length));
  });
});
