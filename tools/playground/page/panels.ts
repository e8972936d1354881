/**
 * The panels around the network drawing: node details, the custom cluster form, invariants, the legend and export
 * buttons.
 */
import { ENGINE_NAMES, type EngineName } from "../../../chain/genesis.ts";
import { BEHAVIOUR_NAMES } from "../../sim/byzantine/producer.ts";
import type { OracleName, Violation } from "../../sim/violation.ts";
import { type Action, type Description, LIMITS, NEW_NETWORK } from "../run/runDescription.ts";
import { exportScenarioTest, exportSvg } from "../run/export.ts";
import { BEHAVIOURS, type PlaygroundRun } from "../run/playgroundRun.ts";
import { RULES } from "../run/switchableRules.ts";
import type { NetworkState, NodeView } from "../run/runView.ts";
import { createElement, setAttribute, setText, createSvgElement } from "./dom.ts";
import { ENGINES, describeRole } from "./labels.ts";

type ActionButton = readonly [text: string, action: Action];

/** Shows the state of one node, with buttons for its links and for actions on it. */
export class NodeCard {
  readonly #title = createElement("h2");
  readonly #facts = createElement("dl");
  readonly #links = createElement("div", { class: "links" });
  readonly #actions = createElement("div", { class: "actions" });
  readonly #act: (action: Action) => void;
  /**
   * Last rendered content of each card section, as JSON. Unchanged sections are not rebuilt, so that a button is not
   * replaced during a click.
   */
  readonly #renderedJson = new Map<Element, string>();

  constructor(root: HTMLElement, act: (action: Action) => void, close: () => void) {
    this.#act = act;
    const closing = createElement("button", { type: "button", class: "close", "aria-label": "Close" }, "×");
    closing.addEventListener("click", close);
    root.append(this.#title, closing, this.#facts, this.#links, this.#actions);
  }

  /**
   * Draws the card of the node with this index.
   * @param states the simulated networks on the page; those without this node are skipped
   */
  draw(states: readonly NetworkState[], index: number): void {
    const having = states.filter(({ view }) => index < view.nodes.length);
    const [first] = having;
    const nodes = having.map(({ view }) => view.nodes[index] as NodeView);
    const [node] = nodes;
    if (first === undefined || node === undefined) return;
    setText(this.#title, `Node ${node.name}`);
    const facts = having.flatMap(({ view }, i) =>
      listNodeStatusFields(nodes[i] as NodeView, view.engine, having.length > 1),
    );
    this.#renderIfChanged(this.#facts, facts, ([name, value]) => [
      createElement("dt", {}, name),
      createElement("dd", {}, value),
    ]);
    this.#renderIfChanged(this.#links, listLinks(index, first), ([name, isUp, action]) => {
      const made = this.#renderButton(name, action);
      made.title = isUp ? "Cut this link" : "Repair this link";
      made.setAttribute("aria-pressed", `${isUp}`);
      return [made];
    });
    const behaviours =
      having.some(({ view }) => view.engine === "bft") && node.isUp && node.isProducer ? BEHAVIOURS : {};
    this.#renderIfChanged(this.#actions, [...listActionButtons(node, first), behaviours], (item) =>
      Array.isArray(item)
        ? [this.#renderButton(...(item as unknown as ActionButton))]
        : this.#renderBehaviours(index, item as typeof BEHAVIOURS),
    );
  }

  #renderIfChanged<T>(parent: Element, items: readonly T[], make: (item: T) => readonly Element[]): void {
    const shown = JSON.stringify(items);
    if (this.#renderedJson.get(parent) === shown) return;
    this.#renderedJson.set(parent, shown);
    parent.replaceChildren(...items.flatMap(make));
  }

  #renderButton(text: string, action: Action): HTMLButtonElement {
    const made = createElement("button", { type: "button" }, text);
    made.addEventListener("click", () => this.#act(action));
    return made;
  }

  /** Renders a dropdown of Byzantine behaviours for a BFT producer. Returns no element if `behaviours` is empty. */
  #renderBehaviours(node: number, behaviours: typeof BEHAVIOURS): readonly Element[] {
    const ways = Object.entries(behaviours);
    if (ways.length === 0) return [];
    const made = createElement(
      "select",
      { "aria-label": "Make Byzantine" },
      createElement("option", { value: "" }, "Make Byzantine ..."),
    );
    made.append(...ways.map(([how, text]) => createElement("option", { value: how }, `It ${text}`)));
    made.addEventListener("change", () => {
      const how = BEHAVIOUR_NAMES.find((name) => name === made.value);
      if (how !== undefined) this.#act({ kind: "lie", node, how });
      made.value = "";
    });
    return [made];
  }
}

function listLinks(node: number, { view }: NetworkState): (readonly [name: string, isUp: boolean, action: Action])[] {
  return view.links
    .filter(({ a, b }) => a === node || b === node)
    .map(({ a, b, state }) => {
      const isUp = state !== "cut";
      return [view.nodes[a === node ? b : a]?.name ?? "", isUp, { kind: isUp ? "cut" : "mend", a, b }] as const;
    })
    .sort(([a], [b]) => a.localeCompare(b));
}

function listNodeStatusFields(
  node: NodeView,
  engine: EngineName,
  isOneOfSeveral: boolean,
): (readonly [string, string])[] {
  const { role, view, head, irreversible, promises, waiting, clockAheadMs } = node;
  const prefix = isOneOfSeveral ? `${ENGINES[engine].name}: ` : "";
  const clock = Math.round(clockAheadMs / 100) / 10;
  return [
    [`${prefix}role`, `${describeRole(node)}${role === "down" ? "" : `, in view ${view}`}`],
    ["blocks", `up to ${head.height}, irreversible up to ${irreversible.height}`],
    ["votes on disk", promises.map(formatStoredVote).join(", ") || "none"],
    ...(waiting > 0 ? [["waiting transactions", `${waiting}`] as const] : []),
    ...(clock !== 0 ? [["clock", `${Math.abs(clock)} s ${clock > 0 ? "ahead" : "behind"}`] as const] : []),
  ];
}

/** Rewrites a stored vote such as "acked 2/4" in plain words. */
function formatStoredVote(promise: string): string {
  return promise
    .replace(/^acked \d+\/(\d+)/, "has block $1")
    .replace(/^prepared \d+\/(\d+)/, "prepare vote for block $1")
    .replace(/^committed \d+\/(\d+)/, "commit vote for block $1");
}

function listActionButtons(
  { index: node, isUp, isSlow, isProducer, clockAheadMs }: NodeView,
  { view, producers }: NetworkState,
): ActionButton[] {
  if (!isUp)
    return [
      ["Restart", { kind: "restart", node }],
      ["Destroy its disk", { kind: "loseDisk", node }],
    ];
  const members = producers.map((producer) => producer.index);
  const others = members.filter((member) => member !== node);
  const isShifted = Math.abs(clockAheadMs) >= 100;
  return [
    ["Kill", { kind: "kill", node }],
    ["Destroy its disk", { kind: "loseDisk", node }],
    ["Send transaction", { kind: "submit", node }],
    isSlow ? ["Restore speed", { kind: "slow", node, stepMs: 0 }] : ["Make slow", { kind: "slow", node, stepMs: 50 }],
    [
      "Isolate",
      { kind: "part", these: [node], those: view.nodes.map((each) => each.index).filter((each) => each !== node) },
    ],
    isShifted
      ? ["Correct its clock", { kind: "clock", node, ms: -Math.round(clockAheadMs) }]
      : ["Set clock 10 s ahead", { kind: "clock", node, ms: 10_000 }],
    isProducer
      ? ["Remove as producer", { kind: "propose", node, producers: others }]
      : ["Make a producer", { kind: "propose", node, producers: [...members, node].sort((a, b) => a - b) }],
    ...(view.canChangeEngine ? ENGINE_NAMES.filter((engine) => engine !== view.engine) : []).map(
      (engine): ActionButton => [
        `Change all to ${ENGINES[engine].name}`,
        { kind: "proposeEngine", node, producers: members, engine },
      ],
    ),
  ];
}

const NETWORK_FIELDS = {
  producers: ["Producers", 1, 9],
  followers: ["Followers", 0, 6],
  load: ["Transactions per second", 0, LIMITS.load],
  latencyMs: ["Message delay, ms", 1, 200],
} as const satisfies Partial<Record<keyof Description, readonly [label: string, min: number, max: number]>>;

/**
 * Fills the form for a custom cluster.
 * @param open opens a new run
 * @returns a function that shows the values of the present run in the form
 */
export function initNetworkForm(
  form: HTMLFormElement,
  open: (description: Description) => void,
): (description: Description) => void {
  let present = NEW_NETWORK;
  const inputs = Object.entries(NETWORK_FIELDS).map(([name, [label, min, max]]) => {
    const input = createElement("input", { type: "number", min, max, name });
    form.append(createElement("label", {}, label, input));
    return [name as keyof typeof NETWORK_FIELDS, input] as const;
  });
  form.addEventListener("change", () => {
    if (!form.reportValidity()) return;
    const values = Object.fromEntries(inputs.map(([name, input]) => [name, Math.round(Number(input.value))]));
    const { engine, seed } = present;
    open({ ...NEW_NETWORK, engine, seed, ...values });
  });
  form.addEventListener("submit", (event) => event.preventDefault());
  return (description) => {
    present = description;
    for (const [name, input] of inputs) input.value = `${description[name]}`;
  };
}

/** Shows what a Byzantine producer has signed: two headers that contradict each other, with their differences marked. */
export class EvidencePanel {
  readonly root = createElement("div", { class: "evidence" });
  #shown = "";

  draw(state: NetworkState): void {
    const { contradiction, nodes, blocks } = state.view;
    const byzantine = nodes.find(({ index }) => state.accusedNodes.includes(index));
    this.root.hidden = contradiction === undefined || byzantine === undefined;
    if (contradiction === undefined || byzantine === undefined) return;
    const names = contradiction.ids.map((id) => {
      const block = blocks.find((each) => each.id === id);
      return block === undefined ? id.slice(0, 4) : state.formatBlockName(block);
    });
    const shown = [byzantine.name, ...names, ...contradiction.ids].join();
    if (shown === this.#shown) return;
    this.#shown = shown;
    const head = ["", ...names.map((name) => `Block ${name}`)].map((text) =>
      createElement("th", { scope: "col" }, text),
    );
    this.root.replaceChildren(
      createElement("h3", {}, `${byzantine.name} has signed both headers`),
      createElement(
        "table",
        {},
        createElement("tr", {}, ...head),
        ...contradiction.fields.map(([name, first, second]) => {
          const cells = [first, second].map((text) =>
            createElement("td", {}, first === second ? text : createElement("mark", {}, text)),
          );
          return createElement("tr", {}, createElement("th", { scope: "row" }, name), ...cells);
        }),
      ),
    );
  }
}

/** Invariants that hold in every run, each with the simulator's oracles that check it. */
const CHECKED_RULES: readonly (readonly [text: string, oracles: readonly OracleName[]])[] = [
  ["An irreversible block is never replaced on any node.", ["finality", "views", "lightClient"]],
  ["No node contradicts a vote that it has stored on disk.", ["promises"]],
  ["No transaction is executed twice, and no confirmed transaction is lost.", ["transactions", "reads"]],
  ["The same blocks produce the same state on all nodes.", ["state", "application", "times"]],
  ["Evidence accuses only Byzantine producers.", ["evidence", "conduct"]],
];

/** Lists the checked invariants, and offers runs in which one safety rule of the protocol is disabled. */
export class RulesPanel {
  readonly root = createElement("section", { class: "rules" });
  readonly #lines = CHECKED_RULES.map(([text]) => createElement("li", { class: "holds" }, text));
  readonly #switches = createElement("div");
  readonly #open: (run: string) => void;
  #engine: EngineName | undefined;

  constructor(open: (run: string) => void) {
    this.#open = open;
    this.root.append(
      createElement("h2", {}, "Invariants"),
      createElement("p", {}, "The page checks these invariants after each step."),
      createElement("ul", {}, ...this.#lines),
      createElement("h3", {}, "Switch off a safety rule"),
      this.#switches,
    );
  }

  draw(engine: EngineName, violation: Violation | undefined): void {
    for (const [i, [, oracles]] of CHECKED_RULES.entries()) {
      const isBroken = violation !== undefined && oracles.includes(violation.oracle);
      setAttribute(this.#lines[i] as Element, "class", isBroken ? "broken" : "holds");
    }
    if (engine === this.#engine) return;
    this.#engine = engine;
    const rules = Object.values(RULES).filter((rule) => (rule.engines as readonly EngineName[]).includes(engine));
    this.#switches.replaceChildren(
      ...rules.map(({ title, text, run }) => {
        const button = createElement("button", { type: "button" }, "Run without this rule");
        button.addEventListener("click", () => this.#open(run));
        return createElement("details", {}, createElement("summary", {}, title), createElement("p", {}, text), button);
      }),
    );
  }
}

const OWNER = { style: "--own: var(--node2)" };

function renderLegendBlock(kind: string): SVGGElement {
  return createSvgElement(
    "g",
    { ...OWNER, class: `stone ${kind}` },
    createSvgElement("rect", { x: 3, y: 4, width: 40, height: 16, rx: 7 }),
    createSvgElement("text", { x: 23, y: 16 }, "7"),
  );
}

function renderLegendMessage(text: string): SVGGElement {
  return createSvgElement(
    "g",
    { ...OWNER, class: "message" },
    createSvgElement("rect", { x: 2, y: 3, width: 42, height: 18, rx: 9 }),
    createSvgElement("text", { x: 23, y: 16 }, text),
  );
}

const SYMBOLS: readonly (readonly [sample: () => SVGElement, text: string])[] = [
  [
    () => renderLegendBlock("irreversible"),
    "An irreversible block: a quorum has it on disk, and every later leader keeps it.",
  ],
  [() => renderLegendBlock("open"), "A block that can still be replaced. Its colour shows which node made it."],
  [
    () =>
      createSvgElement(
        "g",
        { class: "node leader", ...OWNER },
        createSvgElement(
          "g",
          { class: "flag", transform: "translate(16 23)" },
          createSvgElement("path", { d: "M0 0V-20M0 -19 L15 -14 L0 -9Z" }),
        ),
      ),
    "A node that considers itself the leader. The leader makes the blocks.",
  ],
  [() => renderLegendMessage("yes"), "A message in flight. Small dots are routine messages, such as heartbeats."],
  [
    () =>
      createSvgElement(
        "g",
        { class: "link cut" },
        createSvgElement("line", { class: "line", x1: 0, x2: 46, y1: 12, y2: 12 }),
        createSvgElement("path", { class: "gap", d: "M18 7l10 10M28 7l-10 10" }),
      ),
    "A cut link. Messages wait until the link is repaired.",
  ],
];

const TERMS: readonly (readonly [term: string, text: string])[] = [
  ["Producer", "a node that votes on blocks. One producer is the leader."],
  ["Follower", "a node that keeps the chain but does not vote."],
  ["Quorum", "enough producers to commit a block: a majority, or more than two thirds under BFT."],
  ["Byzantine", "faulty in any way, including sending contradictory messages."],
  ["Block", "some transactions and a reference to the previous block. These references make the chain."],
  ["Transaction", "anything that people want to record: a payment, a vote, an order."],
  ["View", "the term of a leader, with a number. Messages of an earlier view are outdated."],
  ["Irreversible", "committed, and never replaced. Only then is a transaction confirmed to its sender."],
];

/**
 * Renders the legend of symbols and terms.
 * @param protocolNames the checkbox that labels messages with their protocol names
 */
export function renderLegend(protocolNames: HTMLInputElement): HTMLElement {
  return createElement(
    "section",
    { class: "legend" },
    createElement("h2", {}, "Legend"),
    createElement(
      "ul",
      {},
      ...SYMBOLS.map(([sample, text]) =>
        createElement(
          "li",
          {},
          createSvgElement("svg", { viewBox: "0 0 46 24", "aria-hidden": "true" }, sample()),
          text,
        ),
      ),
    ),
    createElement("label", {}, protocolNames, " Show the protocol's message names"),
    createElement(
      "dl",
      {},
      ...TERMS.flatMap(([term, text]) => [createElement("dt", {}, term), createElement("dd", {}, text)]),
    ),
  );
}

/** Time span before the current time that an exported picture covers, ms. More would make the picture very long. */
const PICTURE_MS = 200;

/**
 * Renders the buttons that export the run as a picture or as a test.
 * @param presentRun returns the run that the page shows
 */
export function renderSavePanel(presentRun: () => PlaygroundRun | undefined): HTMLElement {
  const button = (
    text: string,
    file: string,
    type: string,
    contentOf: (run: PlaygroundRun) => string,
  ): HTMLButtonElement => {
    const made = createElement("button", { type: "button", id: file }, text);
    made.addEventListener("click", () => {
      const run = presentRun();
      if (run !== undefined) downloadFile(file, type, contentOf(run));
    });
    return made;
  };
  const picture = ({ description, nowMs }: PlaygroundRun): string =>
    exportSvg(description, Math.max(0, nowMs - PICTURE_MS), nowMs);
  return createElement(
    "section",
    {},
    createElement("h2", {}, "Share and save"),
    createElement("p", {}, "Copy link, at the top, gives a URL that replays exactly this run."),
    createElement(
      "div",
      { class: "actions" },
      button("Save the last messages as a picture", "run.svg", "image/svg+xml", picture),
      button("Save the run as a test", "run.test.ts", "text/plain", (run) => exportScenarioTest(run.description)),
    ),
  );
}

function downloadFile(name: string, type: string, text: string): void {
  const href = URL.createObjectURL(new Blob([text], { type }));
  createElement("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}
