/** A line chart over time, with a grid and marked outages. The mouse, a finger or the arrow keys select a value. */
import { clockText, element, svgElement } from "../dom.ts";
import { type Outage, runsOf } from "../lastHour.ts";
import { largestUsual, timeTicks, valueTicks } from "./axes.ts";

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
  readonly write: (value: number) => string;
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
  readonly element = element("figure", "chart");
  readonly #options: ChartOptions;
  readonly #value = element("strong", "");
  readonly #about = element("span", "about faint");
  readonly #values = element("div", "values faint");
  readonly #times = element("div", "times faint");
  readonly #legend = element("p", "legend faint");
  readonly #plot = element("div", "plot");
  readonly #svg = svgElement("svg", { preserveAspectRatio: "none", "aria-hidden": "true" });
  readonly #cursor = svgElement("line", { class: "cursor", y1: 0, y2: HEIGHT });
  #points: readonly Point[] = [];
  /** Index of the selected point; undefined for the newest value. */
  #at: number | undefined;

  constructor(options: ChartOptions) {
    this.#options = options;
    const title = element("span", "title", options.title);
    title.title = options.about;
    this.#plot.append(this.#svg);
    this.#plot.tabIndex = 0;
    this.#plot.setAttribute("role", "slider");
    this.#plot.setAttribute("aria-label", options.title);
    const head = element("figcaption", "", title, this.#about, this.#value);
    this.element.append(head, this.#values, this.#plot, this.#times, this.#legend);
    this.#listen();
  }

  /** @param intervalMs time between two points */
  show(points: readonly Point[], intervalMs: number): void {
    this.#points = points;
    const { write, smallestStep, clipsPeaks } = this.#options;
    const values = points.flatMap(({ value }) => value ?? []);
    const largest = Math.max(0, ...values);
    const ticks = valueTicks(1.05 * (clipsPeaks ? largestUsual(values) : largest), smallestStep);
    const top = ticks.at(-1) ?? 1;
    const y = (value: number): number => HEIGHT - (HEIGHT * Math.min(value, top)) / top;
    const width = Math.max(1, points.length);
    const from = points[0]?.time ?? 0;
    const times = timeTicks(from, from + points.length * intervalMs);
    const x = (time: number): number => (time - from) / intervalMs;
    const grid = [...ticks.map((tick) => `M0,${y(tick)}H${width}`), ...times.map((time) => `M${x(time)},0V${HEIGHT}`)];

    this.#svg.setAttribute("viewBox", `0 0 ${width} ${HEIGHT}`);
    this.#svg.replaceChildren(
      ...outageBands(points),
      svgElement("path", { class: "grid", d: grid.join("") }),
      ...series(points, y),
      dots("peak", points, y, ({ value = 0 }) => value > top),
      this.#cursor,
    );
    this.#values.replaceChildren(...ticks.map((tick) => element("span", "", write(tick))));
    const hasSeconds = times.some((time) => time % 60_000 !== 0);
    this.#times.replaceChildren(...times.map((time) => timeLabel(time, x(time) / width, hasSeconds)));
    const kinds = new Set(points.flatMap(({ outage }) => outage?.kind ?? []));
    this.#legend.replaceChildren(
      ...[...kinds].map((kind) => element("span", `key ${kind}`, OUTAGE_TEXTS[kind])),
      ...(largest > top ? [element("span", "key peak", `off the scale, up to ${write(largest)}`)] : []),
    );
    this.#showValue();
  }

  #listen(): void {
    const plot = this.#plot;
    const look = ({ clientX }: PointerEvent): void => {
      const { left, width } = plot.getBoundingClientRect();
      this.#select(Math.floor(((clientX - left) / width) * this.#points.length));
    };
    plot.addEventListener("pointermove", look);
    plot.addEventListener("pointerdown", look);
    plot.addEventListener("pointerleave", () => this.#select(undefined));
    plot.addEventListener("blur", () => this.#select(undefined));
    plot.addEventListener("keydown", (event) => {
      const last = this.#points.length - 1;
      const step = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10, Home: -last, End: last }[event.key];
      if (step !== undefined) this.#select((this.#at ?? last) + step);
      else if (event.key === "Escape") this.#select(undefined);
      else return;
      event.preventDefault();
    });
  }

  #select(at: number | undefined): void {
    this.#at = at === undefined ? undefined : Math.min(Math.max(0, at), this.#points.length - 1);
    this.#showValue();
  }

  #showValue(): void {
    const { write } = this.#options;
    const last = this.#points.length - 1;
    const newest = this.#points.findLastIndex(({ value }) => value !== undefined);
    const at = this.#at ?? (newest < 0 ? last : newest);
    const { time, value, high, outage } = this.#points[at] ?? {};
    const text = value === undefined ? "–" : write(value);
    const about = [
      time === undefined || (this.#at === undefined && at === last) ? "now" : clockText(time),
      ...(high === undefined ? [] : [`max ${write(high)}`]),
      ...(outage === undefined || this.#at === undefined ? [] : [outage.because ?? OUTAGE_TEXTS[outage.kind]]),
    ].join(", ");
    this.#value.textContent = text;
    this.#about.replaceChildren(element("span", "", about));
    this.#cursor.setAttribute("x1", String(at + 0.5));
    this.#cursor.setAttribute("x2", String(at + 0.5));
    this.#cursor.setAttribute("visibility", this.#at === undefined ? "hidden" : "visible");
    this.#plot.setAttribute("aria-valuemax", String(last));
    this.#plot.setAttribute("aria-valuenow", String(at));
    this.#plot.setAttribute("aria-valuetext", `${text}, ${about}`);
  }
}

/** Shades the intervals of outages. A chain that still commits blocks gets only a strip at the top. */
function outageBands(points: readonly Point[]): SVGElement[] {
  return runsOf(points, ({ outage }) => outage?.kind).map(({ kind, from, to }) =>
    svgElement("rect", { class: kind, x: from, width: to - from, height: kind === "degraded" ? 4 : HEIGHT }),
  );
}

/** Draws each run of consecutive values as a line, with an area if it is long and with dots if it is short. */
function series(points: readonly Point[], y: (value: number) => number): SVGElement[] {
  const runs = runsOf(points, ({ value }) => (value === undefined ? undefined : "value"));
  const short = runs.filter(({ from, to }) => to - from < AREA_POINTS_MIN);
  const paths = runs.flatMap((run) => {
    const { from, to } = run;
    const places = points.slice(from, to).map(({ value = 0 }, i) => `${from + i + 0.5},${y(value)}`);
    const line = svgElement("path", { class: "line", d: `M${places.join("L")}` });
    const area = `M${from + 0.5},${HEIGHT}L${places.join("L")}V${HEIGHT}Z`;
    return short.includes(run) ? [line] : [svgElement("path", { class: "area", d: area }), line];
  });
  return [...paths, dots("dots", points, y, (_, at) => short.some(({ from, to }) => from <= at && at < to))];
}

/** Dots are lines of no length with round ends, because the drawing is stretched and circles would become ellipses. */
function dots(
  kind: string,
  points: readonly Point[],
  y: (value: number) => number,
  isDrawn: (point: Point, at: number) => boolean,
): SVGElement {
  const marks = points.map((point, at) => (isDrawn(point, at) ? `M${at + 0.5},${y(point.value ?? 0)}h0` : ""));
  return svgElement("path", { class: kind, d: marks.join("") });
}

/** @param share place on the time axis, from 0 to 1 */
function timeLabel(time: number, share: number, hasSeconds: boolean): HTMLElement {
  const timeStyle = hasSeconds ? "medium" : "short";
  const label = element("span", "", new Date(time).toLocaleTimeString(undefined, { timeStyle, hourCycle: "h23" }));
  label.style.left = `min(${100 * share}%, 100% - 1.5rem)`;
  return label;
}
