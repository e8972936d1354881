/** The view of scheduled work: failed calls, running jobs and pending calls. */
import type { AnswerAt } from "../../api/paths.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import {
  getTableBody,
  type Child,
  formatCount,
  createElement,
  renderApiLinks,
  renderLink,
  renderRow,
  renderTable,
  renderTime,
  renderUserText,
  type View,
} from "../dom.ts";
import { renderOperationLines } from "../operations.ts";
import { renderPager } from "./controls.ts";

const SCHEDULED_PATH = "/v1/scheduled";
const limit = 20;

type Page = AnswerAt<typeof SCHEDULED_PATH>;

export async function renderScheduledWorkView(): Promise<View> {
  const sections = await Promise.all([
    renderSection("Failed", "call", ["Call", "Error", "Failed"], async (failedCursor) => {
      const { failed, nextFailed } = await fetchJson(buildRequestPath(SCHEDULED_PATH, { failedCursor, limit }));
      return { rows: failed.map(renderFailedCallRow), next: nextFailed };
    }),
    renderSection("Jobs", "job", ["Job", "Progress", "Started"], async (jobCursor) => {
      const { jobs, nextJob } = await fetchJson(buildRequestPath(SCHEDULED_PATH, { jobCursor, limit }));
      return { rows: jobs.map(renderJobRow), next: nextJob };
    }),
    renderSection("Waiting", "call", ["Call", "Runs", "Due"], async (cursor) => {
      const { calls, next } = await fetchJson(buildRequestPath(SCHEDULED_PATH, { cursor, limit }));
      return { rows: calls.map(renderPendingCallRow), next };
    }),
  ]);
  const title = createElement("h2", "", "Scheduled calls and jobs");
  return { title: "Scheduled", content: [title, ...sections.flat(), renderApiLinks(SCHEDULED_PATH)] };
}

async function renderSection(
  title: string,
  unit: string,
  heads: readonly string[],
  askPage: (cursor: string | undefined) => Promise<{ rows: HTMLElement[]; next: string | null | undefined }>,
): Promise<HTMLElement[]> {
  const all = renderTable(heads, []);
  all.classList.add("stacked");
  let cursor: string | undefined;
  const foot = await renderPager(async () => {
    const { rows, next } = await askPage(cursor);
    cursor = next ?? undefined;
    getTableBody(all).append(...rows);
    const [count, isAll] = [getTableBody(all).childElementCount, cursor === undefined];
    all.hidden = count === 0;
    return { note: count === 0 ? "None." : `${isAll ? "" : "the first "}${formatCount(count, unit)}`, isAll };
  });
  return [createElement("h3", "", title), all, foot];
}

function renderScheduledCall({ key, operation }: Pick<Page["calls"][number], "key" | "operation">): Child {
  const lines = renderOperationLines({ operations: [operation], payload: "" });
  return createElement("div", "", ...lines, createElement("div", "faint", "key ", renderUserText(key)));
}

function renderFailedCallRow(call: NonNullable<Page["failed"]>[number]): HTMLElement {
  const error = createElement("span", "bad", renderUserText(`${call.code}: ${call.message}`));
  return renderRow(
    renderScheduledCall(call),
    error,
    renderLink(buildPageRoute("tx", call.transaction), renderTime(call.time)),
  );
}

function renderJobRow({ name, id, status, entries, startedAt }: NonNullable<Page["jobs"]>[number]): HTMLElement {
  const progress = `${status}, ${formatCount(entries, "entry", "entries")} done`;
  return renderRow(
    createElement("span", "", createElement("strong", "", name), " ", renderUserText(id)),
    createElement("span", status === "failed" ? "bad" : "", progress),
    renderTime(startedAt),
  );
}

function renderPendingCallRow(call: Page["calls"][number]): HTMLElement {
  return renderRow(
    renderScheduledCall(call),
    call.hasPriority ? "with priority" : "in its turn",
    renderTime(call.scheduledFor),
  );
}
