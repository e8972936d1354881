/**
 * Sequence diagrams of simulated runs, as SVG and as Mermaid text. A recorder numbers the events of each process: `C_7`
 * is the seventh event at C. Messages that change nothing are folded into one line: repeated heartbeats, and messages
 * whose content the receiver already had.
 */
import { concatBytes } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import type { Lane } from "../../../net/types.ts";
import type { Listener } from "../oracles/oracles.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { decodeWireHeader, decodeWireFrame, type WireMessage, type WireVote } from "../oracles/wireDecoders.ts";

/** Minimum number of consecutive messages without effect that get a summary row. Shorter runs are omitted. */
const FOLDS_SHOWN_FROM = 4;

/** An event at a process. */
export interface Point {
  readonly process: number;
  /** Position among the shown events of this process, from 1. */
  readonly number: number;
  /** Virtual time since the recording began, ms. */
  readonly atMs: number;
}

export type Row =
  /** A message. `to` is undefined when it never arrived. */
  | {
      readonly kind: "message";
      readonly label: string;
      readonly from: Point;
      readonly to: Point | undefined;
      readonly target: number;
    }
  | { readonly kind: "note"; readonly label: string; readonly at: Point }
  /** Consecutive messages that changed nothing, as one row. */
  | { readonly kind: "folded"; readonly count: number };

export interface Recording {
  readonly processes: readonly string[];
  /** Rows in order of time. A message is listed at the time when it was sent. */
  readonly rows: readonly Row[];
}

interface RecordedEvent {
  readonly atUs: number;
  readonly process: number;
  readonly label: string;
  readonly message: Message | undefined;
}

interface Message {
  readonly label: string;
  readonly target: number;
  readonly isRoutine: boolean;
  /**
   * True if the receiver counts the message towards a quorum. Such a message is drawn even if it has no visible effect.
   */
  readonly isCounted: boolean;
  receivedUs: number | undefined;
  changedNothing: boolean;
}

export class DiagramRecorder implements Listener {
  readonly #keys: readonly string[];
  readonly #now: () => number;
  readonly #happenings: RecordedEvent[] = [];
  /** Messages under way, by sender, receiver and content. */
  readonly #inFlight = new Map<string, Message[]>();
  /** Label of the last periodic message, such as a heartbeat, for each pair of sender and receiver. */
  readonly #lastRepeated = new Map<string, string>();
  #recording = false;
  #beganUs = 0;

  /**
   * @param keys public keys of the processes
   * @param now returns the virtual time, microseconds
   */
  constructor(keys: readonly string[], now: () => number) {
    this.#keys = keys;
    this.#now = now;
  }

  begin(): void {
    this.#recording = true;
    this.#beganUs = this.#now();
  }

  addNote(process: number, label: string): void {
    if (this.#recording) this.#happenings.push({ atUs: this.#now(), process, label, message: undefined });
  }

  onSend(node: SimulatedNode, to: number, lane: Lane, parts: readonly Uint8Array[]): void {
    if (!this.#recording) return;
    const wire = decodeWireFrame(lane, parts);
    // Label a message signed by another node as "given back": a node returns a peer's own votes when a link comes up
    // (docs/design/protocol.md, section 4).
    const isGivenBack = "signer" in wire && wire.signer !== node.key;
    const label = isGivenBack ? `${formatMessageLabel(wire)}, given back` : formatMessageLabel(wire);
    const isSame = isPeriodicMessage(wire) && this.#lastRepeated.get(`${node.index} ${to}`) === label;
    if (isPeriodicMessage(wire)) this.#lastRepeated.set(`${node.index} ${to}`, label);
    const isPrepare = wire.kind === "votes" && !isGivenBack && wire.votes.some(({ commit }) => !commit);
    const isCounted = isPrepare || wire.kind === "ack" || wire.kind === "heartbeatReply";
    const message = { label, target: to, isRoutine: isSame, isCounted, receivedUs: undefined, changedNothing: false };
    const key = toMessageKey(node.index, to, concatBytes(...parts));
    this.#inFlight.set(key, [...(this.#inFlight.get(key) ?? []), message]);
    this.#happenings.push({ atUs: this.#now(), process: node.index, label, message });
  }

  onStep(node: SimulatedNode, input: Input, effects: readonly Effect[]): void {
    if (!this.#recording) return;
    if (input.kind === "received") {
      const from = this.#keys.indexOf(input.from);
      const message = this.#inFlight.get(toMessageKey(from, node.index, input.frame))?.shift();
      if (message !== undefined) {
        message.receivedUs = this.#now();
        // A step that verifies a signature counts as a change, so that a vote is shown even if it has no effect yet.
        message.changedNothing =
          !message.isCounted && node.checksInStep === 0 && effects.every((effect) => effect.kind === "setTimer");
      }
    } else if (input.kind === "submit") this.addNote(node.index, "a transaction is submitted");
    for (const effect of effects) {
      const note = describeEffect(effect);
      if (note !== undefined) this.addNote(node.index, note);
    }
  }

  onStart(node: SimulatedNode): void {
    this.addNote(node.index, "starts");
  }
  onCrash(node: SimulatedNode): void {
    this.addNote(node.index, "crashes");
  }

  end(): Recording {
    this.#recording = false;
    const rows: Row[] = [];
    const numbered = this.#numberEvents();
    let folded = 0;
    for (const happening of this.#happenings) {
      const { message, label } = happening;
      const from = numbered.get(happening)?.from;
      if (from === undefined) {
        folded++;
        continue;
      }
      if (folded >= FOLDS_SHOWN_FROM) rows.push({ kind: "folded", count: folded });
      folded = 0;
      if (message === undefined) rows.push({ kind: "note", label, at: from });
      else rows.push({ kind: "message", label, from, to: numbered.get(happening)?.to, target: message.target });
    }
    if (folded >= FOLDS_SHOWN_FROM) rows.push({ kind: "folded", count: folded });
    return { processes: this.#keys.map((_, index) => formatProcessName(index)), rows };
  }

  /** Numbers the shown events of each process in order of time. */
  #numberEvents(): Map<RecordedEvent, { from: Point; to: Point | undefined }> {
    const shown = this.#happenings.filter(
      ({ message }) => !(message?.isRoutine ?? false) && !(message?.changedNothing ?? false),
    );
    const ends = shown.flatMap((happening, order) => {
      const { atUs, process, message } = happening;
      const sent = { happening, atUs, process, order, isReceipt: false };
      if (message?.receivedUs === undefined) return [sent];
      return [sent, { happening, atUs: message.receivedUs, process: message.target, order, isReceipt: true }];
    });
    // At equal times, arrivals sort first, because they cause the notes and responses.
    ends.sort((a, b) => a.atUs - b.atUs || Number(b.isReceipt) - Number(a.isReceipt) || a.order - b.order);
    const counts = new Map<number, number>();
    const points = new Map<RecordedEvent, { from: Point; to: Point | undefined }>();
    for (const { happening, atUs, process, isReceipt } of ends) {
      const number = (counts.get(process) ?? 0) + 1;
      counts.set(process, number);
      const point = { process, number, atMs: (atUs - this.#beganUs) / 1000 };
      const known = points.get(happening);
      if (isReceipt && known !== undefined) points.set(happening, { ...known, to: point });
      else points.set(happening, { from: point, to: undefined });
    }
    return points;
  }
}

function toMessageKey(from: number, to: number, frame: Uint8Array): string {
  return `${from} ${to} ${sha256Hex(frame)}`;
}

/** Names a process: A, B, C, ... */
export function formatProcessName(process: number): string {
  return String.fromCodePoint(65 + process);
}

// Labels for the messages and events in diagrams. Add a label for each message kind of a new consensus engine.

/** Returns the label of a message. Blocks are named `view/height`. */
export function formatMessageLabel(message: WireMessage): string {
  switch (message.kind) {
    case "hello":
      return message.echo === 0 ? `Hello ${message.seq}` : `Hello ${message.seq}, answers ${message.echo}`;
    case "block": {
      const { view, height } = message.header;
      return `${message.requested ? "BlockResponse" : "Block"} ${view}/${height}`;
    }
    case "requestVote":
      return `${message.preVote ? "RequestPreVote" : "RequestVote"} view ${message.view}`;
    case "vote":
      return `${message.preVote ? "PreVote" : "Vote"} ${message.granted ? "yes" : "no"}, view ${message.view}`;
    case "ack":
      return `Ack ${message.view}/${message.height}`;
    case "certificate": {
      const certified = message.path[0] && decodeWireHeader(message.path[0]);
      return `Certificate ${certified?.view}/${certified?.height}, ${message.acks.length} acks`;
    }
    case "heartbeat":
      return `Heartbeat view ${message.view}`;
    case "heartbeatReply":
      return `HeartbeatReply view ${message.view}`;
    case "votes":
      return formatVotes(message.votes);
    case "viewChange":
      return `ViewChange to ${message.view}, reports ${message.reported.view}/${message.reported.height}`;
    case "quorum": {
      const { view, height, commit } = message.certificate;
      return `${commit ? "Certificate" : "PrepareCertificate"} ${view}/${height}`;
    }
    case "summary":
      return `Summary view ${message.view}`;
    case "startViewChange":
      return `StartViewChange ${message.view}`;
    case "doViewChange":
      return `DoViewChange ${message.view}, head ${message.head.view}/${message.head.height}`;
    case "commitNotice":
      return `CommitNotice view ${message.view}`;
    case "recovery":
      return "Recovery";
    case "recoveryResponse":
      return `RecoveryResponse view ${message.view}`;
    case "evidence":
      return "Evidence";
    case "notice":
      return "Presence";
    default:
      return `${message.kind.slice(0, 1).toUpperCase()}${message.kind.slice(1)}`;
  }
}

/** Lists the votes by kind, each as `view/height`. */
function formatVotes(votes: readonly WireVote[]): string {
  const places = (commit: boolean): string =>
    votes
      .filter((vote) => vote.commit === commit)
      .map(({ view, height }) => `${view}/${height}`)
      .join(" ");
  return [
    ["Prepare", places(false)],
    ["Commit", places(true)],
  ]
    .filter(([, named]) => named !== "")
    .map((each) => each.join(" "))
    .join(", ");
}

/** Says whether a message is repeated regularly with the same content, like a heartbeat. */
export function isPeriodicMessage(message: WireMessage): boolean {
  return (
    message.kind === "notice" ||
    message.kind === "gossip" ||
    message.kind === "routes" ||
    message.kind === "announcement" ||
    message.kind === "summary" ||
    message.kind === "heartbeat" ||
    message.kind === "commitNotice" ||
    message.kind === "heartbeatReply"
  );
}

/**
 * Returns the diagram note for an irreversible block, a halt or a consensus log message. Undefined for other effects.
 */
export function describeEffect(effect: Effect): string | undefined {
  switch (effect.kind) {
    case "irreversible":
      return `irreversible ${effect.block.view}/${effect.block.height}`;
    case "halt":
      return "halts";
    case "log":
      return effect.layer === "consensus" ? appendViewNumber(effect.message, effect.fields?.["view"]) : undefined;
    default:
      return undefined;
  }
}

function appendViewNumber(message: string, view: unknown): string {
  return typeof view === "number" ? `${message}, view ${view}` : message;
}

/** Returns the recording as a Mermaid sequence diagram, without the code fence. */
export function toMermaid({ processes, rows }: Recording): string {
  const lines = ["sequenceDiagram", ...processes.map((name) => `  participant ${name}`)];
  for (const row of rows) lines.push(`  ${toMermaidLine(row, processes)}`);
  return `${lines.join("\n")}\n`;
}

function toMermaidLine(row: Row, processes: readonly string[]): string {
  switch (row.kind) {
    case "message": {
      const arrow = `${formatProcessName(row.from.process)}${row.to === undefined ? "-x" : "->>"}${formatProcessName(row.target)}`;
      return `${arrow}: ${row.label} (${formatEventName(row.from)}${row.to === undefined ? ", lost" : ` to ${formatEventName(row.to)}`})`;
    }
    case "note":
      return `Note over ${formatProcessName(row.at.process)}: ${row.label} (${formatEventName(row.at)})`;
    case "folded":
      return `Note over ${processes[0]},${processes.at(-1)}: ${row.count} messages that change nothing`;
  }
}

/** Names an event, such as `C_7`. */
export function formatEventName({ process, number }: Point): string {
  return `${formatProcessName(process)}_${number}`;
}

// The SVG has a vertical line for each process, and arrows between their events. Events are in order of time at equal
// distances, with the time in milliseconds on the left.

const LANE_WIDTH = 250;
const MARGIN_LEFT = 150;
const ROW_HEIGHT = 26;
const TOP = 64;
const COLOURS = ["#2563a8", "#b4502a", "#2f7d4f", "#7a4a9c", "#9a7412", "#3d6f78", "#a83263", "#556070"];

const STYLE = `
  text { font-family: "Helvetica Neue", Helvetica, Arial, sans-serif; font-size: 12px; fill: #26323c }
  .name { font-size: 15px; font-weight: bold; fill: #fff; text-anchor: middle }
  .time { font-size: 11px; fill: #7d8890; text-anchor: end }
  .event { font-size: 10px; fill: #7d8890 }
  .label { text-anchor: middle; paint-order: stroke; stroke: #fff; stroke-width: 4px; stroke-linejoin: round }
  .folded { text-anchor: middle; font-style: italic; fill: #7d8890 }
  .line { stroke: #c4ccd2; stroke-width: 2 }
  .fold { stroke: #c4ccd2; stroke-dasharray: 2 5 }
`;

/** Positions of everything that is drawn. */
interface Layout {
  readonly width: number;
  readonly getProcessX: (process: number) => number;
  /** Vertical position of an event. */
  readonly getEventY: (point: Point) => number;
  /** Vertical position of a row that summarizes several messages without effect. */
  readonly getFoldedRowY: (row: Row) => number;
  readonly bottom: number;
}

export function toSvg(recording: Recording, title: string): string {
  const layout = computeDiagramLayout(recording);
  const { processes, rows } = recording;
  const height = layout.bottom + 30;
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${layout.width} ${height}" width="${layout.width}" height="${height}" role="img">`,
    `<title>${escapeXml(title)}</title>`,
    `<style>${STYLE}</style>`,
    `<rect width="100%" height="100%" fill="#fff"/>`,
    `<defs>${COLOURS.map((colour, i) => drawArrowHead(i, colour)).join("")}</defs>`,
  ];
  processes.forEach((name, process) => parts.push(drawProcess(name, process, layout)));
  // Texts are drawn last, so that no line covers them.
  for (const layer of ["lines", "words"] as const) for (const row of rows) parts.push(drawRow(row, layout)[layer]);
  return `${parts.join("\n")}\n</svg>\n`;
}

/** Assigns a vertical position to each event and each summary row, in order of time. */
function computeDiagramLayout({ processes, rows }: Recording): Layout {
  const lines: { readonly atMs: number; readonly order: number; readonly key: string }[] = [];
  let lastMs = 0;
  rows.forEach((row, order) => {
    if (row.kind === "folded") return void lines.push({ atMs: lastMs, order, key: `fold ${order}` });
    const from = row.kind === "note" ? row.at : row.from;
    lastMs = from.atMs;
    lines.push({ atMs: from.atMs, order, key: formatEventName(from) });
    if (row.kind === "message" && row.to)
      lines.push({ atMs: row.to.atMs, order: order - 0.5, key: formatEventName(row.to) });
  });
  lines.sort((a, b) => a.atMs - b.atMs || a.order - b.order);
  const ys = new Map(lines.map(({ key }, index) => [key, TOP + 30 + index * ROW_HEIGHT]));
  const at = (key: string): number => ys.get(key) as number;
  return {
    width: MARGIN_LEFT + processes.length * LANE_WIDTH,
    getProcessX: (process) => MARGIN_LEFT + (process + 0.35) * LANE_WIDTH,
    getEventY: (point) => at(formatEventName(point)),
    getFoldedRowY: (row) => at(`fold ${rows.indexOf(row)}`),
    bottom: TOP + 30 + lines.length * ROW_HEIGHT,
  };
}

function drawProcess(name: string, process: number, { getProcessX, bottom }: Layout): string {
  const left = getProcessX(process) - 22;
  return [
    `<line class="line" x1="${getProcessX(process)}" y1="${TOP - 12}" x2="${getProcessX(process)}" y2="${bottom}"/>`,
    `<rect x="${left}" y="${TOP - 40}" width="44" height="28" rx="6" fill="${getProcessColour(process)}"/>`,
    `<text class="name" x="${getProcessX(process)}" y="${TOP - 21}">${name}</text>`,
  ].join("");
}

/** Lines and texts of a row. Texts are drawn above all lines. */
interface Layers {
  readonly lines: string;
  readonly words: string;
}

function drawRow(row: Row, layout: Layout): Layers {
  switch (row.kind) {
    case "message":
      return drawMessage(row, layout);
    case "note":
      return drawNote(row, layout);
    case "folded": {
      const y = layout.getFoldedRowY(row);
      const middle = (layout.getProcessX(0) + layout.width) / 2;
      return {
        lines: `<line class="fold" x1="${layout.getProcessX(0)}" y1="${y}" x2="${layout.width - 40}" y2="${y}"/>`,
        words: `<text class="label folded" x="${middle}" y="${y + 4}">${row.count} messages that change nothing</text>`,
      };
    }
  }
}

function drawMessage({ label, from, to, target }: Extract<Row, { kind: "message" }>, layout: Layout): Layers {
  const colour = getProcessColour(from.process);
  const [x1, y1] = [layout.getProcessX(from.process), layout.getEventY(from)];
  const sign = target > from.process ? 1 : -1;
  const y2 = to === undefined ? y1 + ROW_HEIGHT / 2 : layout.getEventY(to);
  const x2 = to === undefined ? x1 + sign * LANE_WIDTH * 0.6 : layout.getProcessX(target) - sign * 7;
  // The label is near the sender, where few arrows of other rows pass.
  const along = Math.min(0.5, (LANE_WIDTH * 0.5) / Math.abs(x2 - x1));
  const [lx, ly] = [x1 + (x2 - x1) * along, y1 + (y2 - y1) * along - 5];
  const head = to === undefined ? "" : ` marker-end="url(#head${from.process % COLOURS.length})"`;
  const lost = `<text x="${x2}" y="${y2 + 4}" fill="${colour}" font-weight="bold">×</text>`;
  return {
    lines: `<line x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}" stroke="${colour}" stroke-width="1.5"${head}/>`,
    words: [
      drawEventDot(from, layout, "left"),
      to === undefined ? lost : drawEventDot(to, layout, sign > 0 ? "right" : "left"),
      `<text class="label" x="${lx}" y="${ly}">${escapeXml(label)}</text>`,
    ].join(""),
  };
}

function drawNote({ label, at }: Extract<Row, { kind: "note" }>, layout: Layout): Layers {
  const [x, y] = [layout.getProcessX(at.process), layout.getEventY(at)];
  const width = 14 + label.length * 6.1;
  const words = [
    `<rect x="${x + 9}" y="${y - 10}" width="${width}" height="20" rx="4" fill="#fff8e1" fill-opacity="0.9" stroke="#e2c878"/>`,
    `<text x="${x + 16}" y="${y + 4}">${escapeXml(label)}</text>`,
    drawEventDot(at, layout, "left"),
  ].join("");
  return { lines: "", words };
}

/** Draws an event: a dot with its name beside it, and the time on the left. */
function drawEventDot(point: Point, { getProcessX, getEventY }: Layout, side: "left" | "right"): string {
  const [px, py] = [getProcessX(point.process), getEventY(point)];
  const name =
    side === "left"
      ? `x="${px - 9}" y="${py - 3}" text-anchor="end"`
      : `x="${px + 9}" y="${py + 4}" text-anchor="start"`;
  return [
    `<circle cx="${px}" cy="${py}" r="4" fill="${getProcessColour(point.process)}"/>`,
    `<text class="event" ${name}>${formatEventName(point)}</text>`,
    `<text class="time" x="62" y="${py + 4}">${point.atMs.toFixed(2)} ms</text>`,
  ].join("");
}

function drawArrowHead(index: number, colour: string): string {
  return `<marker id="head${index}" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" markerHeight="8" orient="auto"><path d="M0,0.5 L8,4 L0,7.5 z" fill="${colour}"/></marker>`;
}

function getProcessColour(process: number): string {
  return COLOURS[process % COLOURS.length] as string;
}

function escapeXml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
