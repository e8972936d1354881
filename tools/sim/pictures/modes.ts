/**
 * Sequence diagrams of the protocols, for docs/design/modes: five situations for each engine, drawn from simulated runs. `npm
 * run generate modes` draws all pages, and `cairn sim NAME --diagram FILE` draws one scenario.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { EngineName } from "../../../chain/genesis.ts";
import { IDLE_AFTER_MS } from "../../../consensus/constants.ts";
import { runAsScript } from "../../script.ts";
import { DiagramRecorder, type Recording, toMermaid, toSvg } from "./sequenceDiagram.ts";
import { NO_FAULTS } from "../faultProfiles.ts";
import { Cluster } from "../scenarios/cluster.ts";

/** Fixed latencies, 1 ms per message and 0.5 ms per write, so that cause and effect are easy to see in the diagrams. */
const UNIFORM_LATENCIES = {
  ...NO_FAULTS,
  latency: { lowMs: 1, highMs: 1, jitter: 0, tailChance: 0, tailMs: 0 },
  disk: { typicalMs: 0.5, capMs: 0.6 },
  redialMs: 20,
};

/** A scenario that can be drawn, with the text beside its picture. */
interface DiagramScenario {
  /** Name of the scenario in `cairn sim NAME`. */
  readonly name: string;
  readonly title: string;
  /** Text that explains the diagram in a few sentences, referring to events by their names in the diagram. */
  readonly text: string;
  record(): Recording;
}

interface ModeSize {
  readonly engine: EngineName;
  readonly producers: number;
  readonly followers?: number;
}

export type Steps = (cluster: Cluster) => void;

/**
 * Starts a cluster, commits one transaction, and then records the scenario `play`.
 * @param prepare runs before the recording begins
 */
function recordScenario(
  { engine, producers, followers = 0 }: ModeSize,
  play: Steps,
  prepare: Steps = () => undefined,
): Recording {
  const cluster = Cluster.open(producers, { engine, seed: 4, followers, faults: UNIFORM_LATENCIES });
  const keys = cluster.simulation.nodes.map((node) => node.key);
  const recorder = new DiagramRecorder(keys, () => cluster.simulation.queue.now);
  cluster.simulation.listeners.push(recorder);
  cluster.commit(cluster.leader);
  cluster.advance(500);
  prepare(cluster);
  recorder.begin();
  play(cluster);
  return recorder.end();
}

/** A transaction is submitted to a node that does not lead, and becomes irreversible. */
export const playNormalCase: Steps = (cluster) => {
  cluster.commit(cluster.listOtherNodes(cluster.leader)[0] as number);
  cluster.advance(20);
};

/** A producer that does not lead crashes. The others commit a transaction, and the producer restarts. */
const playFollowerCrash: Steps = (cluster) => {
  const [other, victim] = cluster.listOtherNodes(cluster.leader) as [number, number];
  cluster.crash(victim);
  cluster.advance(20);
  cluster.commit(other);
  cluster.start(victim);
  cluster.awaitConvergence();
};

const playLeaderCrash: Steps = (cluster) => {
  cluster.crash(cluster.leader);
  cluster.awaitLeader();
  cluster.advance(20);
};

/** Stops the follower, which is the last node, and commits four blocks without it. */
const leaveFollowerBehind: Steps = (cluster) => {
  cluster.crash(getFollowerIndex(cluster));
  for (let i = 0; i < 4; i++) cluster.commit(cluster.leader);
  cluster.advance(500);
};

/** Starts the follower again, and waits until it has caught up. */
export const playCatchUp: Steps = (cluster) => {
  cluster.start(getFollowerIndex(cluster));
  cluster.awaitConvergence();
};

/** Lets a second pass without transactions. */
export const playIdle: Steps = (cluster) => cluster.advance(1_000);

/** Advances virtual time without transactions until the leader enters its idle mode. */
const waitUntilIdle: Steps = (cluster) => cluster.advance(2 * IDLE_AFTER_MS);

function getFollowerIndex({ simulation }: Cluster): number {
  return simulation.nodes.length - 1;
}

const RAFT_SIZE = { engine: "raft", producers: 3 } as const;

const RAFT_MODES: readonly DiagramScenario[] = [
  {
    name: "raft-normal",
    title: "Raft: committing a transaction",
    text:
      "A non-leader producer accepts a transaction and forwards it. No block is in flight, so the leader produces a " +
      "block at once, and sends it while writing it to disk. Each producer acks once the block and its vote record " +
      "are durable. The leader's own write and one ack are a majority of three. The leader broadcasts the " +
      "certificate, and each node reports the block as irreversible once it has the block on disk.",
    record: () => recordScenario(RAFT_SIZE, playNormalCase),
  },
  {
    name: "raft-faulty-follower",
    title: "Raft: a non-leader producer is down",
    text:
      "One producer crashes. Two of three are a majority, so a transaction commits with the one remaining ack. When " +
      "the producer returns, both sides send a hello, and the peer whose hello is answered first sends the missing " +
      "blocks. The hello carries the certificate, so each block is irreversible as soon as it is on disk.",
    record: () => recordScenario(RAFT_SIZE, playFollowerCrash),
  },
  {
    name: "raft-faulty-leader",
    title: "Raft: leader crash and election",
    text:
      "The leader's process crashes, and the kernel closes its links. The broken links trigger an early election, " +
      "after a short random delay. The first candidate requests pre-votes, which change no state, and then votes. " +
      "Candidate and voters persist their votes before sending them. The new leader opens its view with an empty " +
      "block, which also commits all its earlier blocks.",
    record: () => recordScenario(RAFT_SIZE, playLeaderCrash),
  },
  {
    name: "raft-catch-up",
    title: "Raft: a follower catches up",
    text:
      "The follower D was down while four blocks were committed. Hellos show that its peers are ahead. A newly " +
      "linked follower accepts no streamed blocks: it asks each peer to prove its chain, waits for all of them or " +
      "for 2 s, and then pulls the missing blocks as a range.",
    record: () => recordScenario({ ...RAFT_SIZE, followers: 1 }, playCatchUp, leaveFollowerBehind),
  },
  {
    name: "raft-idle",
    title: "Raft: idle heartbeats",
    text:
      "Without transactions, no blocks are produced. The leader sends a heartbeat every 300 ms, and keeps leading " +
      "while a majority replies. The diagram shows one second.",
    record: () => recordScenario(RAFT_SIZE, playIdle, waitUntilIdle),
  },
];

const VSR_SIZE = { engine: "vsr", producers: 3 } as const;

const VSR_MODES: readonly DiagramScenario[] = [
  {
    name: "vsr-normal",
    title: "VSR: committing a transaction",
    text:
      "A backup accepts a transaction and forwards it. The primary produces a block at once, and sends it while " +
      "writing it to disk. Each backup acks (PrepareOk in the paper) once the block and its vote record are " +
      "durable. The primary's own write and one ack are a majority of three. The primary broadcasts the " +
      "certificate, and each node reports the block as irreversible once it has the block on disk.",
    record: () => recordScenario(VSR_SIZE, playNormalCase),
  },
  {
    name: "vsr-faulty-follower",
    title: "VSR: a backup is down",
    text:
      "One backup crashes. Two of three are a majority, so a transaction commits with the one remaining ack. When " +
      "the backup returns, both sides send a hello, and the peer whose hello is answered first sends the missing " +
      "blocks.",
    record: () => recordScenario(VSR_SIZE, playFollowerCrash),
  },
  {
    name: "vsr-faulty-leader",
    title: "VSR: primary crash and view change",
    text:
      "The primary's process crashes, and the kernel closes its links. The broken links make the backups request " +
      "the next view early. Once a majority has requested it, both backups persist the new view and send " +
      "`doViewChange` with their heads to the next primary, which also counts itself. With a majority of these " +
      "messages, the primary opens its view with an empty block on the best head. That block also commits its " +
      "ancestors.",
    record: () => recordScenario(VSR_SIZE, playLeaderCrash),
  },
  {
    name: "vsr-catch-up",
    title: "VSR: recovery after a lost disk",
    text:
      "The backup C has lost its disk, including its vote record. It asks its peers to prove their chains, and " +
      "pulls the blocks as a range. It also sends two rounds of recovery requests: one to learn its last " +
      "incarnation, and one with a higher number. Both other replicas reply, and the primary adds its head. C takes " +
      "part again only when it has that head.",
    record: () =>
      recordScenario(
        VSR_SIZE,
        (cluster) => {
          cluster.startAll();
          cluster.awaitConvergence();
          cluster.advance(250);
        },
        (cluster) => {
          const victim = cluster.listOtherNodes(cluster.leader)[1] as number;
          for (let i = 0; i < 3; i++) cluster.commit(cluster.leader);
          cluster.crash(victim);
          cluster.loseDisk(victim);
          cluster.advance(500);
        },
      ),
  },
  {
    name: "vsr-idle",
    title: "VSR: idle commit notices",
    text:
      "Without transactions, no blocks are produced. The primary sends a commit notice every 300 ms, and keeps " +
      "leading while a majority replies. The diagram shows one second.",
    record: () => recordScenario(VSR_SIZE, playIdle, waitUntilIdle),
  },
];

const BFT_SIZE = { engine: "bft", producers: 4 } as const;

const BFT_MODES: readonly DiagramScenario[] = [
  {
    name: "bft-normal",
    title: "BFT: committing a transaction",
    text:
      "The leader receives a transaction and produces a block at once. Each producer executes and stores the block, " +
      "and sends a prepare to all others. Three prepares of four certify the block, and the producer sends a commit " +
      "vote. Three commit votes commit the block. A commit thus takes three message delays: block, prepare and " +
      "commit. The leader sends its prepare with its commit vote, and pipelines further blocks meanwhile.",
    record: () =>
      recordScenario(BFT_SIZE, (cluster) => {
        cluster.commit(cluster.leader);
        cluster.advance(20);
      }),
  },
  {
    name: "bft-faulty-follower",
    title: "BFT: a producer is down",
    text:
      "One producer crashes. The other three are a quorum, so a transaction commits as before. When the producer " +
      "returns, hellos show which blocks it lacks. A hello carries the certificate, so the block is irreversible as " +
      "soon as it is on disk.",
    record: () =>
      recordScenario(BFT_SIZE, (cluster) => {
        const [victim] = cluster.listOtherNodes(cluster.leader) as [number];
        cluster.crash(victim);
        cluster.advance(20);
        cluster.commit(cluster.leader);
        cluster.start(victim);
        cluster.awaitConvergence();
      }),
  },
  {
    name: "bft-faulty-leader",
    title: "BFT: leader crash and view change",
    text:
      "The leader crashes while a transaction waits at each other producer. The broken links make these producers " +
      "request the next view early, each reporting its greatest certified block. Two requests are f + 1, so the " +
      "third producer joins. Three view changes form a timeout certificate. The next leader opens its view with a " +
      "block that contains this certificate, and the waiting transactions commit in that view.",
    record: () =>
      recordScenario(BFT_SIZE, (cluster) => {
        const { leader } = cluster;
        for (const at of cluster.listOtherNodes(leader)) cluster.submit(at);
        cluster.crash(leader);
        cluster.awaitConvergence();
      }),
  },
  {
    name: "bft-catch-up",
    title: "BFT: a follower catches up",
    text:
      "The follower E was down while four blocks were committed. After exchanging hellos, it asks each peer to " +
      "prove its chain, waits for all of them or for 2 s, and pulls the missing blocks as a range. " +
      "Certificates prove the commits, so E trusts only the genesis and not its peers.",
    record: () => recordScenario({ ...BFT_SIZE, followers: 1 }, playCatchUp, leaveFollowerBehind),
  },
  {
    name: "bft-idle",
    title: "BFT: idle summaries",
    text:
      "Without transactions, there are no blocks and no view changes. Each producer sends a summary of its state " +
      "once a second. The diagram shows one second.",
    record: () => recordScenario(BFT_SIZE, playIdle),
  },
];

// All scenarios that can be drawn.

export const DRAWN_SCENARIOS: readonly DiagramScenario[] = [...RAFT_MODES, ...VSR_MODES, ...BFT_MODES];

/** Returns the content of the pages in docs/design/modes, by file name. */
export function buildDiagramPages(): Map<string, string> {
  const pages = new Map<string, string>([["README.md", formatIndexPage()]]);
  for (const scenario of DRAWN_SCENARIOS) {
    const recording = scenario.record();
    pages.set(`${scenario.name}.md`, formatPage(scenario, toMermaid(recording)));
    pages.set(`${scenario.name}.svg`, toSvg(recording, scenario.title));
  }
  return pages;
}

/** Breaks a paragraph into lines of the manual's width. */
function wrapParagraph(paragraph: string): string {
  return paragraph.replace(/(.{1,110})(?: |$)/g, "$1\n").trimEnd();
}

function formatPage({ name, title, text }: DiagramScenario, mermaid: string): string {
  return [
    `# ${title}`,
    wrapParagraph(text),
    `![${title}](${name}.svg)`,
    "The same as text:",
    `\`\`\`mermaid\n${mermaid}\`\`\``,
    `From a run of the simulator: \`cairn sim ${name} --diagram out.svg\` draws it again, \`npm run generate modes\` draws all pages.`,
  ]
    .join("\n\n")
    .concat("\n");
}

function formatIndexPage(): string {
  const lines = DRAWN_SCENARIOS.map(({ name, title }) => `- [${title}](${name}.md)`);
  return [
    "# Sequence diagrams",
    wrapParagraph(
      "Each page shows one situation as a sequence of messages, from a run of the simulator. `C_7` is the seventh event shown at process C, and a " +
        "block is named `view/height`. A message takes 1 ms, and a disk write half a millisecond. Messages that change nothing are left out or counted in one line: repeated heartbeats, and " +
        "what the receiver already had. `npm run generate modes` regenerates these pages.",
    ),
    lines.join("\n"),
  ]
    .join("\n\n")
    .concat("\n");
}

void runAsScript(import.meta.url, async () => {
  const folder = join(import.meta.dirname, "../../../docs/design/modes");
  mkdirSync(folder, { recursive: true });
  for (const [name, content] of buildDiagramPages()) writeFileSync(join(folder, name), content);
});
