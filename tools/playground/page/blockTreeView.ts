/**
 * Draws the blocks, each after its parent. Branches show where two leaders disagreed. The producers that have voted for
 * a block are named below it.
 */
import type { BlockView, NetworkState, View } from "../run/runView.ts";
import { KeyedElements, moveTo, setAttribute, setText, createSvgElement } from "./dom.ts";
import { computeCornerRadius } from "./networkRingView.ts";

const CELL = { width: 108, height: 70 } as const;
const BLOCK_SIZE = { width: 66, height: 26 } as const;
/** Space to the left of the first block, for its label. */
const MARGIN = 18;
/** Number of blocks in a row of a wide drawing. A narrow drawing has fewer, so that the labels stay legible. */
const COLUMNS = 4;

interface PlacedBlock {
  readonly block: BlockView;
  readonly column: number;
  readonly row: number;
  /** Row of the parent, when it is shown. */
  readonly parentRow: number | undefined;
}

/**
 * Assigns blocks to grid cells: irreversible blocks to the first row, and each competing branch to the next free row.
 */
export function layOutBlocks(network: NetworkState, columns: number): PlacedBlock[] {
  const from = Math.max(1, network.top - columns + 1);
  const rows = new Map<string, number>();
  const taken = new Set<string>();
  const blocks = network.view.blocks.filter(({ height }) => height >= from);
  const inOrder = [...blocks].sort(
    (a, b) => a.height - b.height || getBlockLayoutPriority(network, a) - getBlockLayoutPriority(network, b),
  );
  return inOrder.map((block) => {
    const parentRow = rows.get(block.parent);
    let row = network.getBlockState(block) === "irreversible" ? 0 : (parentRow ?? 0);
    while (taken.has(`${block.height} ${row}`)) row++;
    taken.add(`${block.height} ${row}`);
    rows.set(block.id, row);
    return { block, column: block.height - from, row, parentRow };
  });
}

function getBlockLayoutPriority(network: NetworkState, block: BlockView): number {
  return { irreversible: 0, open: 1, lost: 2 }[network.getBlockState(block)];
}

export class BlockTreeView {
  readonly root = createSvgElement("svg", {
    class: "tree",
    role: "img",
    "aria-label": "The blocks and their branches",
  });
  readonly #lines = createSvgElement("g");
  readonly #wires: KeyedElements<string, SVGPathElement>;
  readonly #blocks: KeyedElements<string, SVGGElement>;
  #width = 0;
  #drawn: Partial<Pick<View, "nodes" | "blocks">> & { readonly width: number } = { width: 0 };

  constructor() {
    const layer = createSvgElement("g");
    this.root.append(this.#lines, layer);
    this.#wires = new KeyedElements(this.#lines);
    this.#blocks = new KeyedElements(layer);
    new ResizeObserver(([entry]) => (this.#width = entry?.contentRect.width ?? 0)).observe(this.root);
  }

  draw(network: NetworkState): void {
    const { nodes, blocks } = network.view;
    if (nodes === this.#drawn.nodes && blocks === this.#drawn.blocks && this.#width === this.#drawn.width) return;
    this.#drawn = { nodes, blocks, width: this.#width };
    const scale = Math.min(1.5, Math.max(1, this.#width / (COLUMNS * CELL.width)));
    const columns = Math.max(2, Math.floor(this.#width / (CELL.width * scale) + 0.01));
    const all = layOutBlocks(network, columns);
    const rows = Math.max(1, ...all.map(({ row }) => row + 1));
    const height = `${rows * CELL.height * scale}px`;
    if (this.root.style.height !== height) this.root.style.height = height;
    setAttribute(this.root, "viewBox", `${-MARGIN} 0 ${this.#width / scale} ${rows * CELL.height}`);
    this.#wires.update(
      all,
      ({ block }) => block.id,
      () => createSvgElement("path"),
      (wire, { block, column, row, parentRow }) => {
        const [x, y] = [column * CELL.width, row * CELL.height + 20];
        const fromY = (parentRow ?? row) * CELL.height + 20;
        const [start, end] = [x - CELL.width + BLOCK_SIZE.width + 2, x + 2];
        setAttribute(
          wire,
          "d",
          `M${Math.max(-MARGIN, start)} ${fromY}C${start + 16} ${fromY} ${end - 16} ${y} ${end} ${y}`,
        );
        setAttribute(wire, "class", `wire ${network.getBlockState(block)}`);
      },
    );
    this.#blocks.update(
      all,
      ({ block }) => block.id,
      (item) => this.#renderBlock(item),
      (made, item) => drawBlock(made, item, network),
    );
  }

  #renderBlock({ block }: PlacedBlock): SVGGElement {
    const made = createSvgElement("g", { style: `--own: var(--node${block.producer % 8})` });
    made.append(createSvgElement("rect", { x: 0, y: 7, width: BLOCK_SIZE.width, height: BLOCK_SIZE.height }));
    made.append(
      createSvgElement("text", { class: "height", x: BLOCK_SIZE.width / 2, y: 25 }),
      createSvgElement("text", { class: "voters", x: BLOCK_SIZE.width / 2, y: 47 }),
      createSvgElement("text", { class: "state", x: BLOCK_SIZE.width / 2, y: 60 }),
    );
    return made;
  }
}

function drawBlock(made: SVGGElement, { block, column, row }: PlacedBlock, network: NetworkState): void {
  const { voters, words } = summarizeVotes(block, network);
  // Draw a block on an abandoned fork as undecided while any node still has it in its chain, so as not to reveal the
  // outcome.
  const isKept = network.view.nodes.some(({ head }) => network.listAncestry(head.id).includes(block));
  const state = network.getBlockState(block) === "lost" && isKept ? "open" : network.getBlockState(block);
  setAttribute(made, "class", `block ${state}`);
  moveTo(made, column * CELL.width, row * CELL.height);
  const name = network.formatBlockName(block);
  setAttribute(made.children[0] as Element, "rx", computeCornerRadius(name, 9));
  setText(made.children[1] as Element, `${name} ${network.view.nodes[block.producer]?.name ?? ""}`);
  const names = voters.map((index) => network.view.nodes[index]?.name).join(voters.length > 5 ? "" : " ");
  setText(made.children[2] as Element, names || "–");
  const ends = { irreversible: "irreversible", lost: "lost", open: words };
  setText(made.children[3] as Element, ends[state]);
}

/**
 * Returns the producers that voted for a block, and a label with the vote count. Under BFT, counts prepare votes until
 * there is a commit vote.
 */
function summarizeVotes(
  block: BlockView,
  network: NetworkState,
): { readonly voters: readonly number[]; readonly words: string } {
  const { quorumSize, producers, view } = network;
  const voters = network.listVoters(block);
  if (network.isQuorum(voters)) return { voters, words: "has a quorum" };
  if (view.engine !== "bft") return { voters, words: formatVoteCount(voters, "vote", quorumSize) };
  const first = producers.map(({ index }) => index).filter((index) => block.prepares.includes(index));
  if (voters.length > 0) return { voters, words: formatVoteCount(voters, "commit", quorumSize) };
  return { voters: first, words: formatVoteCount(first, "prepare", quorumSize) };
}

function formatVoteCount({ length }: readonly number[], vote: string, needed: number): string {
  return `${length} ${vote}${length === 1 ? "" : "s"}, needs ${needed}`;
}
