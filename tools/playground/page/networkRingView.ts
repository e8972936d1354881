/**
 * Draws the network as a ring. The blocks of each node form a pile with the highest on top. Filled blocks are
 * irreversible, a flag marks a node that thinks that it leads, and messages move along the links.
 */
import type { BlockView, LinkView, MessageView, NodeView, NetworkState } from "../run/runView.ts";
import { KeyedElements, moveTo, setAttribute, setText, createSvgElement } from "./dom.ts";
import { describeMessage, type MessageText, describeRole } from "./labels.ts";

export interface NetworkRingCallbacks {
  selectNode(node: number): void;
  toggleLink(link: LinkView): void;
  cutLinks(cut: Cut): void;
}

/** Number of blocks drawn stacked above each node, in a tall drawing (`roomy`) and in a short one (`low`). */
const PILE_BLOCKS = { roomy: 4, low: 2 } as const;
/**
 * Drawing height below which fewer blocks are drawn above each node, pixels. The saved space keeps the text legible.
 */
const LOW_HEIGHT = 330;
const BLOCK_SIZE = { width: 46, height: 16, gap: 2 } as const;
const PLATE = { width: 50, height: 28 } as const;
/** Maximum number of undelivered messages that are drawn on a cut link, per direction. */
const HELD_MESSAGES_MAX = 3;
/** With more labelled messages in flight than this, only the first message of each sender and kind shows its label. */
const LABELLED_MESSAGES_MAX = 12;

interface NodeElements {
  readonly root: SVGGElement;
  readonly letter: SVGTextElement;
  readonly role: SVGTextElement;
  readonly view: SVGTextElement;
  readonly flag: SVGGElement;
  readonly stones: KeyedElements<string, SVGGElement>;
}

export class NetworkRingView {
  readonly root: SVGSVGElement;
  readonly #host: NetworkRingCallbacks;
  readonly #links: KeyedElements<string, SVGGElement>;
  readonly #messages: KeyedElements<string, SVGGElement>;
  readonly #nodeLayer = createSvgElement("g");
  readonly #cutLine = createSvgElement("line", { class: "cut-line" });
  #nodes: NodeElements[] = [];
  #places: readonly Point[] = [];
  #width = 0;
  #height = 0;
  #scale = 1;
  #stones: number = PILE_BLOCKS.roomy;
  #hasOwnNames = false;
  /** Drawing size and link states at the last draw. The links are redrawn only when this value changes. */
  #drawnLinks = "";
  /**
   * Nodes, blocks, drawing size and selected node at the last draw. The nodes are redrawn only when one of them
   * changes.
   */
  #drawnNodes: readonly unknown[] = [];
  #drawnFrom: Point | undefined;

  constructor(host: NetworkRingCallbacks) {
    this.#host = host;
    const [linkLayer, messageLayer] = [
      createSvgElement("g"),
      createSvgElement("g", { class: "messages", "aria-hidden": "true" }),
    ];
    this.root = createSvgElement("svg", { class: "ring", role: "group", "aria-label": "The cluster" });
    this.root.append(linkLayer, messageLayer, this.#nodeLayer, this.#cutLine);
    this.#links = new KeyedElements(linkLayer);
    this.#messages = new KeyedElements(messageLayer);
    new ResizeObserver(([entry]) => {
      const { width = 0, height = 0 } = entry?.contentRect ?? {};
      [this.#width, this.#height] = [width, height];
    }).observe(this.root);
    this.#enableCutGesture();
  }

  draw(network: NetworkState, selected: number | undefined, hasOwnNames: boolean): void {
    this.#hasOwnNames = hasOwnNames;
    const { nodes, links, messages, nowMs } = network.view;
    // Scale the drawing up on large screens, and down for large networks.
    const isLow = this.#height < LOW_HEIGHT;
    this.#stones = isLow ? PILE_BLOCKS.low : PILE_BLOCKS.roomy;
    const byWidth = Math.max(this.#width / 560, Math.min(1, this.#width / 380));
    const roomy = Math.min(
      2,
      Math.max(0.6, Math.min(byWidth, isLow ? Math.min(1, this.#height / 270) : this.#height / LOW_HEIGHT)),
    );
    this.#scale = nodes.length > 7 ? Math.min(0.8, roomy) : roomy;
    const [width, height] = [this.#width / this.#scale, this.#height / this.#scale];
    setAttribute(this.root, "viewBox", `0 0 ${width} ${height}`);
    this.root.style.setProperty("--scale", `${this.#scale}`);
    this.#places = layOutRing(nodes.length, width, height, this.#stones);
    if (this.#nodes.length !== nodes.length) {
      this.#nodes = nodes.map((node) => this.#createNodeElements(node));
      this.#nodeLayer.replaceChildren(...this.#nodes.map(({ root }) => root));
    }
    const now = [nodes, network.view.blocks, width, height, selected];
    if (now.some((each, i) => each !== this.#drawnNodes[i]))
      for (const node of nodes)
        this.#drawNode(this.#nodes[node.index] as NodeElements, node, network, selected === node.index);
    this.#drawnNodes = now;
    const drawn = [width, height, ...links.map(({ a, b, state }) => `${a}-${b} ${state}`)].join();
    if (drawn !== this.#drawnLinks)
      this.#links.update(links, ({ a, b }) => `${a}-${b}`, this.#makeLink, this.#drawLink);
    this.#drawnLinks = drawn;
    this.#drawMessages(messages, links, nowMs, network);
  }

  #createNodeElements({ index, name }: NodeView): NodeElements {
    const stones = createSvgElement("g", { "aria-hidden": "true" });
    const mark: NodeElements = {
      root: createSvgElement("g", {
        class: "node",
        tabindex: 0,
        role: "button",
        style: `--own: var(--node${index % 8})`,
      }),
      letter: createSvgElement("text", { class: "letter", y: 6 }, name),
      role: createSvgElement("text", { class: "role", y: PLATE.height / 2, dy: "1.25em" }),
      view: createSvgElement("text", { class: "turn", y: PLATE.height / 2, dy: "2.45em" }),
      flag: createSvgElement("g", { class: "flag" }, createSvgElement("path", { d: "M0 0V-22M0 -21 L15 -16 L0 -11Z" })),
      stones: new KeyedElements(stones, animateBlockRemoval),
    };
    const plate = { x: -PLATE.width / 2, y: -PLATE.height / 2, width: PLATE.width, height: PLATE.height, rx: 8 };
    const cross = createSvgElement("path", { class: "cross", d: "M-29 -18L29 18M29 -18L-29 18" });
    mark.root.append(
      mark.flag,
      stones,
      createSvgElement("rect", { class: "plate", ...plate }),
      cross,
      mark.letter,
      mark.role,
      mark.view,
    );
    mark.root.addEventListener("click", () => this.#host.selectNode(index));
    mark.root.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      this.#host.selectNode(index);
    });
    return mark;
  }

  #drawNode(mark: NodeElements, node: NodeView, network: NetworkState, isSelected: boolean): void {
    const { x, y } = this.#places[node.index] as Point;
    setAttribute(mark.root, "transform", `translate(${x.toFixed(1)} ${y.toFixed(1)})`);
    const isCaught = network.accusedNodes.includes(node.index);
    const classes = [
      "node",
      node.role,
      isSelected ? "selected" : "",
      node.isByzantine ? "byzantine" : "",
      isCaught ? "caught" : "",
      node.isSlow ? "slow" : "",
    ];
    setAttribute(mark.root, "class", classes.filter(Boolean).join(" "));
    const faults = [isCaught ? "caught" : node.isByzantine ? "Byzantine" : "", node.isSlow ? "slow" : ""].filter(
      Boolean,
    );
    // A long label would not fit near the edge, so a fault label replaces the default role "producer".
    const usual = describeRole(node);
    const role = (usual === "producer" && faults.length > 0 ? faults : [usual, ...faults]).join(", ");
    setText(mark.role, role);
    setText(mark.view, `view ${node.view}`);
    setAttribute(mark.root, "aria-description", `block ${node.head.height}`);

    const bottom = Math.max(0, network.top - this.#stones);
    const blocks = network.listAncestry(node.head.id).filter(({ height }) => height > bottom);
    mark.stones.update(
      blocks,
      ({ id }) => id,
      (block) => renderBlock(block),
      (stone, block) => {
        const name = network.formatBlockName(block);
        setText(stone.children[1] as Element, name);
        setText(stone.children[2] as Element, `Block ${name}, as ${node.name} has it`);
        setAttribute(stone.children[0] as Element, "rx", computeCornerRadius(name, 7));
        setAttribute(stone, "class", `stone ${block.height <= node.irreversible.height ? "irreversible" : "open"}`);
        moveTo(stone, 0, computeBlockY(block.height - bottom));
      },
    );
    moveTo(mark.flag, 0, computeBlockY(Math.max(0, node.head.height - bottom)) - BLOCK_SIZE.height / 2);
  }

  readonly #makeLink = ({ a, b }: LinkView): SVGGElement => {
    const made = createSvgElement(
      "g",
      {},
      createSvgElement("line", { class: "line" }),
      createSvgElement("line", { class: "touch" }),
      createSvgElement("title"),
    );
    made.append(createSvgElement("path", { class: "gap", d: "M-5 -5L5 5M5 -5L-5 5" }));
    made.addEventListener("click", () => {
      const state = made.classList.contains("cut") ? "cut" : "up";
      this.#host.toggleLink({ a, b, state });
    });
    return made;
  };

  readonly #drawLink = (made: SVGGElement, { a, b, state }: LinkView): void => {
    const [from, to] = [this.#places[a] as Point, this.#places[b] as Point];
    setAttribute(made, "class", `link ${state}`);
    for (const line of [made.children[0], made.children[1]] as Element[]) {
      setAttribute(line, "x1", from.x.toFixed(1));
      setAttribute(line, "y1", from.y.toFixed(1));
      setAttribute(line, "x2", to.x.toFixed(1));
      setAttribute(line, "y2", to.y.toFixed(1));
    }
    setText(made.children[2] as Element, state === "cut" ? "Repair this link" : "Cut this link");
    const middle = interpolate(from, to, 0.5);
    moveTo(made.children[3] as SVGElement, middle.x, middle.y);
  };

  #drawMessages(
    messages: readonly MessageView[],
    links: readonly LinkView[],
    nowMs: number,
    network: NetworkState,
  ): void {
    const cuts = new Set(links.filter(({ state }) => state === "cut").map(({ a, b }) => `${a}-${b}`));
    const heldCount = new Map<string, number>();
    const said = new Set<string>();
    const isCrowded =
      messages.filter((message) => describeMessage(message) !== undefined).length > LABELLED_MESSAGES_MAX;
    const shown = messages.flatMap((message) => {
      const { from, to, sentMs, arrivesMs } = message;
      let share = (nowMs - sentMs) / (arrivesMs - sentMs);
      let isHeld = false;
      const way = `${from}-${to}`;
      if (cuts.has(from < to ? way : `${to}-${from}`)) {
        const held = heldCount.get(way) ?? 0;
        share = Math.min(share, 0.44 - 0.05 * held);
        isHeld = share < (nowMs - sentMs) / (arrivesMs - sentMs);
        if (isHeld) heldCount.set(way, held + 1);
        if (held >= HELD_MESSAGES_MAX) return [];
      }
      const plain = describeMessage(message);
      const words = plain && this.#hasOwnNames ? { ...plain, text: message.label } : plain;
      const topic = `${from} ${words?.text}`;
      const isQuiet = isHeld || (isCrowded && said.has(topic));
      said.add(topic);
      return [{ message, words, isQuiet, share: Math.min(1, share) }];
    });
    this.#messages.update(
      shown,
      ({ message }) => `${message.id}${this.#hasOwnNames ? " own" : ""}`,
      ({ message, words }) => renderMessage(message, words, network),
      (made, { message: { from, to }, share, isQuiet }) => {
        const [start, end] = [this.#places[from] as Point, this.#places[to] as Point];
        const length = Math.hypot(end.x - start.x, end.y - start.y) || 1;
        // Offset messages to the right of the link, so that those in opposite directions do not overlap.
        const [aside, margin] = [5 / length, 26 / length];
        const { x, y } = interpolate(start, end, margin + share * (1 - 2 * margin));
        setAttribute(
          made,
          "transform",
          `translate(${(x - (end.y - start.y) * aside).toFixed(1)} ${(y + (end.x - start.x) * aside).toFixed(1)})`,
        );
        made.classList.toggle("quiet", isQuiet);
      },
    );
  }

  /** Lets people drag a line across the network, which cuts the links under it. */
  #enableCutGesture(): void {
    const toPoint = ({ clientX, clientY }: PointerEvent): Point => {
      const { left, top } = this.root.getBoundingClientRect();
      return { x: (clientX - left) / this.#scale, y: (clientY - top) / this.#scale };
    };
    this.root.addEventListener("pointerdown", (event) => {
      if (event.button !== 0 || (event.target as Element).closest(".node") !== null) return;
      this.#drawnFrom = toPoint(event);
    });
    this.root.addEventListener("pointermove", (event) => {
      if (this.#drawnFrom === undefined) return;
      const to = toPoint(event);
      const { x, y } = this.#drawnFrom;
      if (Math.hypot(to.x - x, to.y - y) < 12) return;
      this.root.setPointerCapture(event.pointerId);
      for (const [name, value] of Object.entries({ x1: x, y1: y, x2: to.x, y2: to.y }))
        setAttribute(this.#cutLine, name, value);
      this.#cutLine.classList.add("drawn");
    });
    const end = (event: PointerEvent, isDone: boolean): void => {
      const from = this.#drawnFrom;
      this.#drawnFrom = undefined;
      if (from === undefined || !this.#cutLine.classList.contains("drawn")) return;
      this.#cutLine.classList.remove("drawn");
      if (isDone) this.#host.cutLinks(findLinksCutByLine(from, toPoint(event), this.#places));
    };
    this.root.addEventListener("pointerup", (event) => end(event, true));
    this.root.addEventListener("pointercancel", (event) => end(event, false));
  }
}

/** Returns the y coordinate of the centre of a block in the stack drawn above a node. `layer` 1 is the lowest. */
function computeBlockY(layer: number): number {
  return -PLATE.height / 2 - (layer - 0.5) * (BLOCK_SIZE.height + BLOCK_SIZE.gap) - BLOCK_SIZE.gap / 2;
}

/**
 * Returns a block's corner radius. Competing blocks at one height (2a, 2b) alternate between round and sharp corners.
 */
export function computeCornerRadius(name: string, radius: number): number {
  return (name.codePointAt(name.length - 1) ?? 0) % 2 === 0 && /[a-z]$/.test(name) ? 0 : radius;
}

function renderBlock({ height, producer }: BlockView): SVGGElement {
  // Vary the drawn width of a block slightly with its block height.
  const width = BLOCK_SIZE.width - ((height * 7) % 4) * 3;
  const shape = { x: -width / 2, y: -BLOCK_SIZE.height / 2, width, height: BLOCK_SIZE.height };
  const style = `--own: var(--node${producer % 8})`;
  return createSvgElement(
    "g",
    { style },
    createSvgElement("rect", shape),
    createSvgElement("text", { y: 4 }),
    createSvgElement("title"),
  );
}

/** Removes a block's SVG element. A reversible block that the node has discarded is first animated falling away. */
function animateBlockRemoval(stone: SVGGElement): void {
  if (!stone.classList.contains("open") || matchMedia("(prefers-reduced-motion: reduce)").matches)
    return stone.remove();
  const at = stone.style.transform;
  const away = [{ transform: at }, { transform: `${at} translate(46px, 34px) rotate(70deg)`, opacity: 0 }];
  stone.animate(away, { duration: 700, easing: "ease-in" }).onfinish = () => stone.remove();
}

function renderMessage(
  { from, block }: MessageView,
  words: MessageText | undefined,
  network: NetworkState,
): SVGGElement {
  const brought = network.getBlock(block);
  // A block has the colour of the node that made it, whichever node sends it.
  const owner = brought?.producer ?? from;
  const made = createSvgElement("g", { class: "message", style: `--own: var(--node${owner % 8})` });
  if (words === undefined) {
    made.classList.add("routine");
    made.append(createSvgElement("circle", { r: 2.5 }));
    return made;
  }
  const text = brought !== undefined && words.shape === "block" ? network.formatBlockName(brought) : words.text;
  const width = 12 + 6.1 * text.length;
  made.classList.add(words.shape);
  made.append(
    createSvgElement("rect", { x: -width / 2, y: -8.5, width, height: 17, rx: words.shape === "block" ? 6 : 8.5 }),
  );
  made.append(createSvgElement("circle", { r: 4 }), createSvgElement("text", { y: 4 }, text));
  return made;
}

// A position in the drawing.

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** Margins around a drawn node: for the leader flag above its blocks, for the labels below it, and at each side. */
const NODE_MARGIN = { flag: 40, below: 54, side: 52 } as const;
/** Maximum width of a small network's ring. In a wider ring, messages would travel too far. */
const RING_WIDTH_MAX = 620;
/** With at least this many nodes, the ring uses the full width of the drawing. */
const FULL_WIDTH_NODES = 8;

/** Returns the positions of `count` nodes on a ring that fills the drawing, clockwise from the top. */
export function layOutRing(count: number, width: number, height: number, stones: number): Point[] {
  const above = NODE_MARGIN.flag + stones * (BLOCK_SIZE.height + BLOCK_SIZE.gap);
  // Rotate the ring by half a position if nodes would otherwise be directly above each other or form a cross.
  const turn = count === 4 || count % 4 === 2 ? 0.5 : 0;
  const points = Array.from({ length: count }, (_, i) => {
    const angle = (2 * Math.PI * (i + turn)) / count - Math.PI / 2;
    return { x: Math.cos(angle), y: Math.sin(angle) };
  });
  const [left, right] = [Math.min(...points.map(({ x }) => x)), Math.max(...points.map(({ x }) => x))];
  const [top, bottom] = [Math.min(...points.map(({ y }) => y)), Math.max(...points.map(({ y }) => y))];
  const wide = Math.min(width - 2 * NODE_MARGIN.side, count < FULL_WIDTH_NODES ? RING_WIDTH_MAX : Infinity);
  const high = Math.max(0, height - above - NODE_MARGIN.below);
  return points.map(({ x, y }) => ({
    x: width / 2 + wide * (right > left ? (x - left) / (right - left) - 0.5 : 0),
    y: above + high * (bottom > top ? (y - top) / (bottom - top) : 0.5),
  }));
}

export function interpolate(from: Point, to: Point, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

/** Says on which side of the line through two points a third point is. */
function isOnPositiveSideOfLine(from: Point, to: Point, point: Point): boolean {
  return (to.x - from.x) * (point.y - from.y) > (to.y - from.y) * (point.x - from.x);
}

function doSegmentsIntersect(a: Point, b: Point, from: Point, to: Point): boolean {
  return (
    isOnPositiveSideOfLine(a, b, from) !== isOnPositiveSideOfLine(a, b, to) &&
    isOnPositiveSideOfLine(from, to, a) !== isOnPositiveSideOfLine(from, to, b)
  );
}

/** The links that a dragged line cuts, as node pairs, and the two groups of nodes if the cut partitions the network. */
export interface Cut {
  readonly pairs: readonly (readonly [a: number, b: number])[];
  readonly sides: readonly [number[], number[]] | undefined;
}

export function findLinksCutByLine(from: Point, to: Point, places: readonly Point[]): Cut {
  const pairs: [number, number][] = [];
  for (const [b, place] of places.entries())
    for (let a = 0; a < b; a++) if (doSegmentsIntersect(places[a] as Point, place, from, to)) pairs.push([a, b]);
  const left = places.flatMap((place, i) => (isOnPositiveSideOfLine(from, to, place) ? [i] : []));
  const right = places.flatMap((_, i) => (left.includes(i) ? [] : [i]));
  const isWhole = pairs.length > 0 && pairs.length === left.length * right.length;
  return { pairs, sides: isWhole ? [left, right] : undefined };
}
