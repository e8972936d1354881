/**
 * The page of the playground: it opens the runs of its address, draws them and passes the actions of people to them.
 *
 * The text behind the `#` of the address names an example and perhaps a protocol or `all`, or it has up to three runs:
 *
 *     #cut-off-leader         #cut-off-leader/vsr         #cut-off-leader/all
 *     #raft5;1:kill.0         #raft3;1:kill.0&vsr3;1:kill.0      (side by side)
 */
import { err, ok, type Result } from "../../../base/result.ts";
import { ENGINE_NAMES, type EngineName } from "../../../chain/genesis.ts";
import {
  type Action,
  DEFAULTS,
  type Description,
  NEW_NETWORK,
  readDescription,
  writeDescription,
} from "../run/runDescription.ts";
import { PlaygroundRun } from "../run/playgroundRun.ts";
import { RULES } from "../run/switchableRules.ts";
import { type Situation, SITUATIONS } from "../run/examples.ts";
import { createElement, getElement, setAttribute, setText } from "./dom.ts";
import { renderLegend, NodeCard, initNetworkForm, RulesPanel, renderSavePanel } from "./panels.ts";
import { Playback } from "./playback.ts";
import { PlaybackControls } from "./playbackControls.ts";
import { RunPanel, type RunPanelCallbacks } from "./runPanel.ts";
import { computeNarrationStartMs, type NarratedRun } from "./narratedRun.ts";
import { ENGINES } from "./labels.ts";

type EngineChoice = EngineName | "all";

let scenes: readonly RunPanel[] = [];
let situation: Situation | undefined;
let selected: number | undefined;
const engineButtons = new Map<EngineChoice, HTMLButtonElement>();

// Expose the simulation as the global `playground`, for the browser console and for tests.
Object.assign(globalThis, { playground: { PlaygroundRun, readDescription, writeDescription, scenes: () => scenes } });

const protocolNames = createElement("input", { type: "checkbox", id: "names" });
const player = new PlaybackControls(openNextExample);
const nodePanel = getElement("node");
const card = new NodeCard(
  nodePanel,
  (action) => performAction(() => action),
  () => selectNode(undefined),
);
const rules = new RulesPanel((run) => (location.hash = run));
const updateForm = initNetworkForm(
  getElement<HTMLFormElement>("own"),
  (description) => (location.hash = formatUrlHash([description])),
);
const host: RunPanelCallbacks = {
  selectNode: selectNode,
  goTo(ms) {
    player.playback.isPlaying = player.playback.isPresenting;
    player.playback.goTo(ms);
  },
  answerQuiz: (choice) => player.playback.answerQuiz(choice),
  toggleLink: ({ a, b, state }) => performAction(() => ({ kind: state === "cut" ? "mend" : "cut", a, b })),
  cutLinks({ pairs, sides }) {
    if (sides !== undefined) performAction(() => ({ kind: "part", these: sides[0], those: sides[1] }));
    else for (const [a, b] of pairs) performAction(() => ({ kind: "cut", a, b }));
  },
};

const CUSTOM_NETWORK =
  "Build a cluster and inject faults. The URL records every action, so others can open the same run.";
const RANDOM_FAULTS =
  "The faults are random, but the same each time. At the end all links are repaired, and the nodes must agree.";

// The simulation runs that the page's URL describes, and the predefined example that they belong to, if any.

interface OpenedRuns {
  readonly situation: Situation | undefined;
  readonly runs: readonly Description[];
}

function parseUrlHash(hash: string): Result<OpenedRuns, string> {
  const text = hash.replace(/^#/, "");
  const [name, engine] = text.split("/", 2);
  const named = SITUATIONS.find((each) => each.name === (name === "" ? "cut-off-leader" : name));
  return parseRuns(named === undefined ? text.split("&") : listEncodedRuns(named, engine), named);
}

/** Returns the serialized run descriptions of an example scenario: the one for `engine`, or every one for "all". */
function listEncodedRuns({ runs }: Situation, engine: string | undefined): readonly string[] {
  const texts = Object.values(runs);
  const [first = ""] = texts;
  return engine === "all" ? texts : [runs[engine as EngineName] ?? first];
}

function parseRuns(texts: readonly string[], named: Situation | undefined): Result<OpenedRuns, string> {
  const runs: Description[] = [];
  for (const text of texts.slice(0, 3)) {
    const read = readDescription(text);
    if (!read.ok) return err(read.error);
    runs.push(read.value);
  }
  return ok({ situation: named, runs });
}

function formatUrlHash(runs: readonly Description[]): string {
  return `#${runs.map(writeDescription).join("&")}`;
}

/** Opens the runs that a URL hash describes. */
function openUrlHash(hash: string): void {
  const read = parseUrlHash(hash);
  showErrorMessage(read.ok ? undefined : `The URL does not describe a valid run: ${read.error}`);
  const { runs, situation: named } = read.ok ? read.value : { runs: [NEW_NETWORK], situation: undefined };
  situation = named;
  // Playback pauses at the end of an example; the user can resume it.
  const endMs = Math.max(...runs.map((run) => (canRunPastEnd(run) ? run.lengthMs : Infinity)));
  const begins = runs.map(
    (run) => situation?.beginMs ?? (canRunPastEnd(run) || run.actions.length > 0 ? computeNarrationStartMs(run) : 0),
  );
  scenes = runs.map((run, i) => {
    const whole = canRunPastEnd(run) ? { ...run, lengthMs: DEFAULTS.lengthMs } : run;
    return new RunPanel(whole, host, begins[i] ?? 0, situation?.point);
  });
  getElement("scenes").replaceChildren(...scenes.map(({ root }) => root));
  getElement("scenes").className = scenes.length > 1 ? "beside" : "";
  if (scenes.length === 1) scenes[0]?.aside.firstElementChild?.after(nodePanel);
  else getElement("scenes").before(nodePanel);
  selectNode(undefined);
  renderIntroduction(runs);
  const stories = scenes.map(({ story }) => story);
  player.begin(new Playback(stories, endMs, situation?.question), Math.max(0, ...begins), endMs);
}

function openNextExample(): void {
  const next = SITUATIONS[SITUATIONS.findIndex(({ name }) => name === situation?.name) + 1] ?? SITUATIONS[0];
  location.hash = next?.name ?? "";
}

/**
 * Returns whether a run is a short example, which the user can continue past its end. Runs of `cairn sim` cannot be
 * continued, because they end by repairing all links.
 */
function canRunPastEnd({ sweep, lengthMs }: Description): boolean {
  return sweep === undefined && lengthMs < DEFAULTS.lengthMs;
}

/** Shows the introductory text of the runs, and a button for each protocol in which they can be shown. */
function renderIntroduction(runs: readonly Description[]): void {
  const off = runs[0]?.off;
  const rule = off === undefined ? undefined : RULES[off];
  const isSweep = runs[0]?.sweep !== undefined;
  getElement<HTMLSelectElement>("situation").value = situation?.name ?? off ?? "";
  setText(
    getElement("text"),
    rule === undefined
      ? (situation?.text ?? (isSweep ? RANDOM_FAULTS : CUSTOM_NETWORK))
      : `This rule is switched off here, so something will break. ${rule.text}`,
  );
  const isOwn = situation === undefined && rule === undefined && !isSweep;
  getElement("own").hidden = !isOwn;
  if (isOwn && runs[0] !== undefined) updateForm(runs[0]);
  const unnamed = isSweep ? "A run of Cairn's tests" : "Your own cluster";
  setText(getElement("unnamed"), unnamed);
  document.title = `${situation?.title ?? rule?.title ?? unnamed} - Cairn playground`;
  engineButtons.clear();
  getElement("engines").replaceChildren(
    ...([...ENGINE_NAMES, "all"] as const).map((engine) => {
      const made = createElement("button", { type: "button" });
      engineButtons.set(engine, made);
      made.textContent = engine === "all" ? "Side by side" : ENGINES[engine].name;
      const texts = situation === undefined ? 3 : Object.keys(situation.runs).length;
      made.disabled =
        rule !== undefined ||
        (engine === "all" ? texts < 2 : situation !== undefined && situation.runs[engine] === undefined);
      made.title = engine === "all" ? "All protocols with the same faults" : ENGINES[engine].text;
      made.addEventListener("click", () => selectEngine(engine));
      return made;
    }),
  );
}

/** Highlights the button of the current engine, which the producers may have changed during the run. */
function highlightEngine(): void {
  const shown: EngineChoice = scenes.length > 1 ? "all" : (scenes[0]?.story.state.view.engine ?? "raft");
  for (const [engine, button] of engineButtons) setAttribute(button, "aria-pressed", `${engine === shown}`);
}

/** Opens the same run with another protocol, or with all. */
function selectEngine(engine: EngineChoice): void {
  const [first] = scenes;
  if (situation !== undefined) location.hash = `${situation.name}/${engine}`;
  else if (first !== undefined) {
    const engines = engine === "all" ? ENGINE_NAMES : [engine];
    location.hash = formatUrlHash(engines.map((name) => ({ ...first.story.run.description, engine: name })));
  }
}

function showErrorMessage(problem: string | undefined): void {
  getElement("problem").hidden = problem === undefined;
  setText(getElement("problem"), problem === undefined ? "" : `${problem}.`);
}

/**
 * Performs a user action in each simulated network on the page. Skips a network for which `actionIn` returns undefined.
 */
function performAction(actionIn: (story: NarratedRun) => Action | undefined): void {
  const refused = scenes.map(({ story }) => {
    const action = actionIn(story);
    return action === undefined ? undefined : story.performAction(action);
  });
  showErrorMessage(refused.find((each) => each !== undefined));
  player.playback.cancelExampleEndAndQuiz();
  if (situation !== undefined) {
    // Mark the example as changed in the dropdown, so that the user can select the original again.
    setText(getElement("unnamed"), `Changed: ${situation.title}`);
    getElement<HTMLSelectElement>("situation").value = "";
  }
  history.replaceState(null, "", formatUrlHash(scenes.map(({ story }) => story.run.description)));
}

function selectNode(node: number | undefined): void {
  selected = node === selected ? undefined : node;
  nodePanel.hidden = selected === undefined;
}

/** Toggles presentation mode: only the network, full screen and in large type, advanced with the keyboard. */
function setPresenting(on: boolean): void {
  document.body.classList.toggle("presenting", on);
  player.playback.isPresenting = on;
  if (on) {
    // Remove the focus, because a focused button would capture the presenter's key presses.
    if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
    // Call `requestFullscreen` only if it exists, because some phones do not support the fullscreen API.
    document.documentElement.requestFullscreen?.().catch(() => undefined);
  } else if (document.fullscreenElement !== null) void document.exitFullscreen();
}

function actOnLeader(actionOf: (leader: number, story: NarratedRun) => Action): void {
  if (scenes.every(({ story }) => story.state.leader === undefined))
    showErrorMessage("There is no leader at the moment");
  else performAction((story) => story.state.leader && actionOf(story.state.leader.index, story));
}

const ACTIONS: Readonly<Record<string, readonly [text: string, run: () => void]>> = {
  "kill-leader": ["Kill leader", () => actOnLeader((node) => ({ kind: "kill", node }))],
  "cut-leader": [
    "Isolate leader",
    () =>
      actOnLeader((node, { state }) => {
        const those = state.view.nodes.map(({ index }) => index).filter((index) => index !== node);
        return { kind: "part", these: [node], those };
      }),
  ],
  submit: [
    "Send transaction",
    () =>
      performAction(({ state }) => ({
        kind: "submit",
        node: selected ?? state.leader?.index ?? state.view.nodes.findIndex(({ isUp }) => isUp),
      })),
  ],
  repair: [
    "Repair all",
    () => {
      performAction(() => ({ kind: "heal" }));
      const count = Math.max(...scenes.map(({ story }) => story.state.view.nodes.length));
      for (let node = 0; node < count; node++)
        performAction(({ state }) => (state.view.nodes[node]?.isUp === false ? { kind: "restart", node } : undefined));
    },
  ],
};

function buildPage(): void {
  for (const [id, [text, run]] of Object.entries(ACTIONS)) {
    const button = createElement("button", { type: "button", id }, text);
    button.addEventListener("click", run);
    getElement("actions").append(button);
  }
  const chooser = getElement<HTMLSelectElement>("situation");
  chooser.append(
    createElement(
      "optgroup",
      { label: "Examples" },
      ...SITUATIONS.map(({ name, title }) => createElement("option", { value: name }, title)),
    ),
    createElement(
      "optgroup",
      { label: "Switch off a safety rule" },
      ...Object.entries(RULES).map(([name, { title }]) =>
        createElement("option", { value: name }, `Without: ${title}`),
      ),
    ),
    createElement("option", { value: "", id: "unnamed" }, "Your own cluster"),
  );
  chooser.addEventListener("change", () => {
    const rule = Object.entries(RULES).find(([name]) => name === chooser.value)?.[1];
    location.hash =
      rule?.run ?? (chooser.value === "" ? writeDescription({ ...NEW_NETWORK, producers: 5 }) : chooser.value);
  });
  getElement("next").addEventListener("click", openNextExample);
  getElement("present").addEventListener("click", () => setPresenting(true));
  // The browser leaves full screen by itself on Escape, so end the presentation then too.
  addEventListener("fullscreenchange", () => document.fullscreenElement === null && setPresenting(false));
  getElement("share").addEventListener("click", () => {
    // The clipboard API needs HTTPS or localhost, so elsewhere show the URL in a prompt.
    if (!isSecureContext) return void prompt("The URL of this run:", location.href);
    void navigator.clipboard.writeText(location.href).then(() => setText(getElement("share"), "Copied"));
    setTimeout(() => setText(getElement("share"), "Copy link"), 2_000);
  });
  getElement("more").append(
    rules.root,
    renderLegend(protocolNames),
    renderSavePanel(() => scenes[0]?.story.run),
  );
  addEventListener("hashchange", () => openUrlHash(location.hash));
  addEventListener("keydown", ({ key }) => {
    if (key !== "Escape") return;
    selectNode(undefined);
    setPresenting(false);
  });
}

/** Time for which drawing continues after the last change, ms, so that all animations can finish. */
const SETTLING_MS = 1_000;
let lastMs = performance.now();
let drawnUntilMs = 0;
let drawn = "";

function onAnimationFrame(atMs: number): void {
  requestAnimationFrame(onAnimationFrame);
  player.advanceFrame(Math.min(100, Math.max(0, atMs - lastMs)));
  lastMs = atMs;
  const { nowMs, question, isAtEnd } = player.playback;
  const now = [
    nowMs,
    question?.text,
    isAtEnd,
    ...scenes.flatMap(({ story }) => [story.captions.shown.text, story.run.description.actions.length]),
    selected,
    protocolNames.checked,
    innerWidth,
    innerHeight,
    location.hash,
  ].join();
  if (now !== drawn) drawnUntilMs = atMs + SETTLING_MS;
  drawn = now;
  // Skip drawing while nothing moves, to save power.
  if (atMs < drawnUntilMs) draw();
}

function draw(): void {
  const { question, isAtEnd } = player.playback;
  for (const scene of scenes) scene.draw({ selected, hasOwnNames: protocolNames.checked, question, isAtEnd });
  highlightEngine();
  const states = scenes.map(({ story }) => story.state);
  if (selected !== undefined) card.draw(states, selected);
  const violation = states.find(({ view }) => view.violation !== undefined)?.view.violation;
  if (states[0] !== undefined) rules.draw(states[0].view.engine, violation);
}

buildPage();
openUrlHash(location.hash);
requestAnimationFrame(onAnimationFrame);
