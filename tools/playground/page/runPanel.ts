/** Draws one network of the page: its nodes, its blocks and its narration. */
import type { Description } from "../run/runDescription.ts";
import type { QuizQuestion } from "../run/examples.ts";
import type { Caption } from "./captions.ts";
import { createElement, setAttribute, setText } from "./dom.ts";
import { EvidencePanel } from "./panels.ts";
import { NetworkRingView, type NetworkRingCallbacks } from "./networkRingView.ts";
import { NarratedRun } from "./narratedRun.ts";
import { ENGINES } from "./labels.ts";
import { BlockTreeView } from "./blockTreeView.ts";

export interface RunPanelCallbacks extends NetworkRingCallbacks {
  goTo(ms: number): void;
  answerQuiz(choice: number): void;
}

/** Page state that is shared by all networks on the page. */
export interface PageState {
  readonly selected: number | undefined;
  /** Whether messages are labelled with their protocol names instead of plain words. */
  readonly hasOwnNames: boolean;
  readonly question: QuizQuestion | undefined;
  readonly isAtEnd: boolean;
}

const END = "The example ends here. Rewind and inject another fault, open the next example, or press Play.";

export class RunPanel {
  readonly root: HTMLElement;
  /** The column beside the network drawing, which shows the block tree and the narration log. */
  readonly aside: HTMLElement;
  readonly story: NarratedRun;
  readonly #host: RunPanelCallbacks;
  readonly #ring: NetworkRingView;
  readonly #tree = new BlockTreeView();
  readonly #evidence = new EvidencePanel();
  readonly #caption = createElement("p", { class: "caption", "aria-live": "polite" });
  readonly #question = createElement("div", { class: "question", role: "group" });
  readonly #end = createElement("p", { class: "end" }, END);
  readonly #engine = createElement("span");
  readonly #engineText = createElement("small");
  readonly #lines = createElement("ol", { class: "story" });
  readonly #lineOf = new Map<Caption, HTMLLIElement>();
  #asked: QuizQuestion | undefined;

  constructor(description: Description, host: RunPanelCallbacks, beginMs: number, point: string | undefined) {
    this.#host = host;
    this.story = new NarratedRun(description, beginMs, point);
    this.#ring = new NetworkRingView(host);
    const blocks = createElement("div", { class: "blocks" }, createElement("h3", {}, "Blocks"), this.#tree.root);
    this.aside = createElement("div", { class: "aside" }, blocks, this.#evidence.root, this.#lines);
    const heading = createElement("h2", {}, this.#engine, this.#engineText);
    const speech = createElement("div", { class: "speech" }, this.#caption, this.#question, this.#end);
    const stage = createElement("div", { class: "stage" }, speech, this.#ring.root);
    this.root = createElement("section", { class: "scene" }, heading, stage, this.aside);
  }

  draw({ selected, hasOwnNames, question, isAtEnd }: PageState): void {
    const { state, run, captions } = this.story;
    setAttribute(this.root, "class", `scene ${run.violation === undefined ? "" : "violated"}`);
    const { name, text } = ENGINES[state.view.engine];
    setText(this.#engine, name);
    setText(this.#engineText, text);
    setText(this.#caption, captions.shown.text);
    setAttribute(this.#caption, "class", captions.shown.isPoint ? "caption point" : "caption");
    this.#caption.hidden = question !== undefined;
    this.#end.hidden = !isAtEnd;
    this.#renderQuizQuestion(question);
    this.#renderNarration();
    this.#ring.draw(state, selected, hasOwnNames);
    this.#tree.draw(state);
    this.#evidence.draw(state);
  }

  #renderQuizQuestion(question: QuizQuestion | undefined): void {
    this.#question.hidden = question === undefined;
    if (question === undefined || question === this.#asked) return;
    this.#asked = question;
    const buttons = question.answers.map((text, i) => {
      const made = createElement("button", { type: "button" }, text);
      made.addEventListener("click", () => this.#host.answerQuiz(i));
      return made;
    });
    this.#question.replaceChildren(createElement("p", { "aria-live": "polite" }, question.text), ...buttons);
  }

  /** Updates the narration log on the page, newest sentence first. */
  #renderNarration(): void {
    const { sentences } = this.story;
    if (sentences.length === this.#lineOf.size && sentences.every((each) => this.#lineOf.has(each))) return;
    const present = new Set(sentences);
    for (const [each, line] of this.#lineOf)
      if (!present.has(each)) {
        line.remove();
        this.#lineOf.delete(each);
      }
    for (const each of sentences) {
      if (this.#lineOf.has(each)) continue;
      const line = createElement(
        "li",
        { class: each.isPoint ? "key point" : each.isKey ? "key" : "" },
        this.#renderButton(each),
      );
      this.#lines.prepend(line);
      this.#lineOf.set(each, line);
    }
  }

  #renderButton({ atMs, text }: Caption): HTMLButtonElement {
    const time = createElement("time", {}, `${(atMs / 1000).toFixed(2)} s`);
    const made = createElement("button", { type: "button", title: "Go back to this moment" }, time, text);
    made.addEventListener("click", () => this.#host.goTo(atMs));
    return made;
  }
}
