/** A line chart over time, with a grid and marked outages. The mouse, a finger or the arrow keys select a value. */
import { formatTimeOfDay, createElement, createSvgElement } from "../dom.ts";
import { type Outage, groupConsecutiveByKind } from "../lastHourSamples.ts";
import { findMaxIgnoringOutliers, computeTimeTicks, computeValueTicks } from "./axes.ts";

export interface Point {
  /** Start of the point's interval, ms. */
  readonly time: number;
  /** Undefined if data is missing: the line has a gap there. */
  readonly value: number | undefined;
  /** Maximum within the interval. */
  readonly high?: number | undefined;
  readonly outage: Outage | undefined;
}

export interface ChartOptions {
  readonly title: string;
  /** Explanation that appears on hover. */
  readonly about: string;
  readonly formatValue: (value: number) => string;
  /** Smallest distance between two lines of the grid. */
  readonly smallestStep: number;
  /** True if rare peaks are drawn at the upper edge and do not determine the scale. */
  readonly clipsPeaks: boolean;
}

const HEIGHT = 100;
/** A line segment with fewer points than this is drawn with dots, because its area would be too thin to see. */
const AREA_POINTS_MIN = 4;

const OUTAGE_TEXTS: Readonly<Record<Outage["kind"], string>> = {
  stalled: "outage",
  degraded: "a producer is down",
  offline: "this node was not running",
};

export class Chart {
  readonly element = createElement("figure", "chart");
  readonly #options: ChartOptions;
  readonly #value = createElement("strong", "");
  readonly #about = createElement("span", "about faint");
  readonly #values = createElement("div", "values faint");
  readonly #times = createElement("div", "times faint");
  readonly #legend = createElement("p", "legend faint");
  readonly #plot = createElement("div", "plot");
  readonly #svg = createSvgElement("svg", { preserveAspectRatio: "none", "aria-hidden": "true" });
  readonly #cursor = createSvgElement("line", { class: "cursor", y1: 0, y2: HEIGHT });
  #points: readonly Point[] = [];
  /** Index of the selected point; undefined for the newest value. */
  #selectedIndex: number | undefined;

  constructor(options: ChartOptions) {
    this.#options = options;
    const title = createElement("span", "title", options.title);
    title.title = options.about;
    this.#plot.append(this.#svg);
    this.#plot.tabIndex = 0;
    this.#plot.setAttribute("role", "slider");
    this.#plot.setAttribute("aria-label", options.title);
    const head = createElement("figcaption", "", title, this.#about, this.#value);
    this.element.append(head, this.#values, this.#plot, this.#times, this.#legend);
    this.#addListeners();
  }

  /**
   * Redraws the chart with new points.
   * @param intervalMs time between two points
   */
  show(points: readonly Point[], intervalMs: number): void {
    this.#points = points;
    const { formatValue: write, smallestStep, clipsPeaks } = this.#options;
    const values = points.flatMap(({ value }) => value ?? []);
    const largest = Math.max(0, ...values);
    const ticks = computeValueTicks(1.05 * (clipsPeaks ? findMaxIgnoringOutliers(values) : largest), smallestStep);
    const top = ticks.at(-1) ?? 1;
    const y = (value: number): number => HEIGHT - (HEIGHT * Math.min(value, top)) / top;
    const width = Math.max(1, points.length);
    const from = points[0]?.time ?? 0;
    const times = computeTimeTicks(from, from + points.length * intervalMs);
    const x = (time: number): number => (time - from) / intervalMs;
    const grid = [...ticks.map((tick) => `M0,${y(tick)}H${width}`), ...times.map((time) => `M${x(time)},0V${HEIGHT}`)];

    this.#svg.setAttribute("viewBox", `0 0 ${width} ${HEIGHT}`);
    this.#svg.replaceChildren(
      ...renderOutageBands(points),
      createSvgElement("path", { class: "grid", d: grid.join("") }),
      ...renderSeries(points, y),
      renderDots("peak", points, y, ({ value = 0 }) => value > top),
      this.#cursor,
    );
    this.#values.replaceChildren(...ticks.map((tick) => createElement("span", "", write(tick))));
    const hasSeconds = times.some((time) => time % 60_000 !== 0);
    this.#times.replaceChildren(...times.map((time) => renderTimeLabel(time, x(time) / width, hasSeconds)));
    const kinds = new Set(points.flatMap(({ outage }) => outage?.kind ?? []));
    this.#legend.replaceChildren(
      ...[...kinds].map((kind) => createElement("span", `key ${kind}`, OUTAGE_TEXTS[kind])),
      ...(largest > top ? [createElement("span", "key peak", `off the scale, up to ${write(largest)}`)] : []),
    );
    this.#showSelectedValue();
  }

  #addListeners(): void {
    const plot = this.#plot;
    const look = ({ clientX }: PointerEvent): void => {
      const { left, width } = plot.getBoundingClientRect();
      this.#selectPoint(Math.floor(((clientX - left) / width) * this.#points.length));
    };
    plot.addEventListener("pointermove", look);
    plot.addEventListener("pointerdown", look);
    plot.addEventListener("pointerleave", () => this.#selectPoint(undefined));
    plot.addEventListener("blur", () => this.#selectPoint(undefined));
    plot.addEventListener("keydown", (event) => {
      const last = this.#points.length - 1;
      const step = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10, Home: -last, End: last }[event.key];
      if (step !== undefined) this.#selectPoint((this.#selectedIndex ?? last) + step);
      else if (event.key === "Escape") this.#selectPoint(undefined);
      else return;
      event.preventDefault();
    });
  }

  #selectPoint(at: number | undefined): void {
    this.#selectedIndex = at === undefined ? undefined : Math.min(Math.max(0, at), this.#points.length - 1);
    this.#showSelectedValue();
  }

  #showSelectedValue(): void {
    const { formatValue: write } = this.#options;
    const last = this.#points.length - 1;
    const newest = this.#points.findLastIndex(({ value }) => value !== undefined);
    const at = this.#selectedIndex ?? (newest < 0 ? last : newest);
    const { time, value, high, outage } = this.#points[at] ?? {};
    const text = value === undefined ? "–" : write(value);
    const about = [
      time === undefined || (this.#selectedIndex === undefined && at === last) ? "now" : formatTimeOfDay(time),
      ...(high === undefined ? [] : [`max ${write(high)}`]),
      ...(outage === undefined || this.#selectedIndex === undefined
        ? []
        : [outage.because ?? OUTAGE_TEXTS[outage.kind]]),
    ].join(", ");
    this.#value.textContent = text;
    this.#about.replaceChildren(createElement("span", "", about));
    this.#cursor.setAttribute("x1", String(at + 0.5));
    this.#cursor.setAttribute("x2", String(at + 0.5));
    this.#cursor.setAttribute("visibility", this.#selectedIndex === undefined ? "hidden" : "visible");
    this.#plot.setAttribute("aria-valuemax", String(last));
    this.#plot.setAttribute("aria-valuenow", String(at));
    this.#plot.setAttribute("aria-valuetext", `${text}, ${about}`);
  }
}

/**
 * Shades the intervals of outages. The "degraded" state, in which blocks still commit, gets only a strip at the top.
 */
function renderOutageBands(points: readonly Point[]): SVGElement[] {
  return groupConsecutiveByKind(points, ({ outage }) => outage?.kind).map(({ kind, from, to }) =>
    createSvgElement("rect", { class: kind, x: from, width: to - from, height: kind === "degraded" ? 4 : HEIGHT }),
  );
}

/** Draws each run of consecutive values as a line, with an area if it is long and with dots if it is short. */
function renderSeries(points: readonly Point[], y: (value: number) => number): SVGElement[] {
  const runs = groupConsecutiveByKind(points, ({ value }) => (value === undefined ? undefined : "value"));
  const short = runs.filter(({ from, to }) => to - from < AREA_POINTS_MIN);
  const paths = runs.flatMap((run) => {
    const { from, to } = run;
    const places = points.slice(from, to).map(({ value = 0 }, i) => `${from + i + 0.5},${y(value)}`);
    const line = createSvgElement("path", { class: "line", d: `M${places.join("L")}` });
    const area = `M${from + 0.5},${HEIGHT}L${places.join("L")}V${HEIGHT}Z`;
    return short.includes(run) ? [line] : [createSvgElement("path", { class: "area", d: area }), line];
  });
  return [...paths, renderDots("dots", points, y, (_, at) => short.some(({ from, to }) => from <= at && at < to))];
}

/** Draws dots as zero-length lines with round caps, because the SVG is stretched and circles would become ellipses. */
function renderDots(
  kind: string,
  points: readonly Point[],
  y: (value: number) => number,
  isDrawn: (point: Point, at: number) => boolean,
): SVGElement {
  const marks = points.map((point, at) => (isDrawn(point, at) ? `M${at + 0.5},${y(point.value ?? 0)}h0` : ""));
  return createSvgElement("path", { class: kind, d: marks.join("") });
}

/** @param share position on the time axis, from 0 to 1 */
function renderTimeLabel(time: number, share: number, hasSeconds: boolean): HTMLElement {
  const timeStyle = hasSeconds ? "medium" : "short";
  const label = createElement(
    "span",
    "",
    new Date(time).toLocaleTimeString(undefined, { timeStyle, hourCycle: "h23" }),
  );
  label.style.left = `min(${100 * share}%, 100% - 1.5rem)`;
  return label;
}
