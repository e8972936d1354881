/** The work that the chain does by itself: failed calls, running jobs, and the calls that wait. */
import type { AnswerAt } from "../../api/paths.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask } from "../answers.ts";
import {
  bodyOf,
  type Child,
  countText,
  element,
  jsonLinks,
  link,
  row,
  table,
  timeText,
  userText,
  type View,
} from "../dom.ts";
import { operationLines } from "../operations.ts";
import { paged } from "./controls.ts";

const PATH = "/v1/scheduled";
const limit = 20;

type Page = AnswerAt<typeof PATH>;

export async function scheduledView(): Promise<View> {
  const sections = await Promise.all([
    makeSection("Failed", "call", ["Call", "Error", "Failed"], async (failedCursor) => {
      const { failed = [], nextFailed } = await ask(requestOf(PATH, { failedCursor, limit }));
      return { rows: failed.map(makeFailureRow), next: nextFailed };
    }),
    makeSection("Jobs", "job", ["Job", "Progress", "Started"], async (jobCursor) => {
      const { jobs = [], nextJob } = await ask(requestOf(PATH, { jobCursor, limit }));
      return { rows: jobs.map(makeJobRow), next: nextJob };
    }),
    makeSection("Waiting", "call", ["Call", "Runs", "Due"], async (cursor) => {
      const { calls, next } = await ask(requestOf(PATH, { cursor, limit }));
      return { rows: calls.map(makeCallRow), next };
    }),
  ]);
  const title = element("h2", "", "Scheduled calls and jobs");
  return { title: "Scheduled", content: [title, ...sections.flat(), jsonLinks(PATH)] };
}

async function makeSection(
  title: string,
  unit: string,
  heads: readonly string[],
  askPage: (cursor: string | undefined) => Promise<{ rows: HTMLElement[]; next: string | null | undefined }>,
): Promise<HTMLElement[]> {
  const all = table(heads, []);
  all.classList.add("stacked");
  let cursor: string | undefined;
  const foot = await paged(async () => {
    const { rows, next } = await askPage(cursor);
    cursor = next ?? undefined;
    bodyOf(all).append(...rows);
    const [count, isAll] = [bodyOf(all).childElementCount, cursor === undefined];
    all.hidden = count === 0;
    return { note: count === 0 ? "None." : `${isAll ? "" : "the first "}${countText(count, unit)}`, isAll };
  });
  return [element("h3", "", title), all, foot];
}

function describeCall({ key, operation }: Pick<Page["calls"][number], "key" | "operation">): Child {
  const lines = operationLines({ operations: [operation], payload: "" });
  return element("div", "", ...lines, element("div", "faint", "key ", userText(key)));
}

function makeFailureRow(call: NonNullable<Page["failed"]>[number]): HTMLElement {
  const error = element("span", "bad", userText(`${call.code}: ${call.message}`));
  return row(describeCall(call), error, link(addressOf("tx", call.transaction), timeText(call.time)));
}

function makeJobRow({ name, id, status, entries, startedAt }: NonNullable<Page["jobs"]>[number]): HTMLElement {
  const progress = `${status}, ${countText(entries, "entry", "entries")} done`;
  return row(
    element("span", "", element("strong", "", name), " ", userText(id)),
    element("span", status === "failed" ? "bad" : "", progress),
    timeText(startedAt),
  );
}

function makeCallRow(call: Page["calls"][number]): HTMLElement {
  return row(describeCall(call), call.hasPriority ? "with priority" : "in its turn", timeText(call.scheduledFor));
}
