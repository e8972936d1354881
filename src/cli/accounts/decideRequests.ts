/** `cairn requests approve`, `decline`, `withdraw` and `release`. */
import type { RequestView, WaitingRequest } from "../../accounts/v2/index.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { AccountReader, isWaiting, mapConcurrently, type User } from "./accountReader.ts";
import type { Flags } from "./commands.ts";
import { findApprovers } from "./missingApprovals.ts";
import { describeStatus, formatCall, formatPreview, previewRequest } from "./requestText.ts";
import { type Step, type StepOutcome, toCallError } from "./sendSteps.ts";
import { type Plan, type SigningFlags, signPlan } from "./signPlan.ts";

type Decision = "approve" | "decline" | "withdrawApproval";

/** Number of requests up to which a command tries each before it asks. */
const PREVIEWS_MAX = 10;

export async function approveCommand(ids: string[], flags: Flags["approve"]): Promise<ExitStatus> {
  const { all = false, operation, requester } = flags;
  if (all === ids.length > 0) throw new Failure("invalid", "give either the ids of requests, or --all");
  if (!all && (operation ?? requester) !== undefined)
    throw new Failure("invalid", "--operation and --requester need --all");
  const reader = await AccountReader.open(flags);
  const user = await reader.requireUser(flags);
  const wanted = requester?.includes("/") === false ? `${user.organisation}/${requester}` : requester;
  const isSelected = (each: WaitingRequest) =>
    each.operation === (operation ?? each.operation) && each.requester === (wanted ?? each.requester);
  const views = all
    ? (await reader.listPending({ account: user.name })).filter(isSelected)
    : await findRequests(reader, ids);
  if (views.length === 0 && (operation ?? requester) !== undefined)
    throw new Failure("refused", `no request that waits for ${user.name} fits; cairn requests lists them all`);
  return signPlan(reader, user, await tryPlan(reader, user, planDecisions("approve", views), views, flags), flags);
}

export async function decideCommand(
  ids: string[],
  flags: SigningFlags,
  operation: "decline" | "withdrawApproval" | "retryRelease",
): Promise<ExitStatus> {
  const reader = await AccountReader.open(flags);
  const user = await reader.requireUser(flags);
  const views = await findRequests(reader, ids);
  const plan = operation === "retryRelease" ? await planReleases(reader, views) : planDecisions(operation, views);
  return signPlan(reader, user, await tryPlan(reader, user, plan, views, flags), flags);
}

/** Finds each request once. Throws a Failure, before anything is signed, unless each id names exactly one. */
async function findRequests(reader: AccountReader, ids: readonly string[]): Promise<RequestView[]> {
  const views = await mapConcurrently(ids, (id) => reader.findRequest(id));
  return [...new Map(views.map((view) => [view.request, view])).values()];
}

export function toDecisionStep(operation: Decision, view: WaitingRequest): Step {
  const { request, requester } = view;
  return { operation, input: { request }, request, notes: [`${requester} asks for ${formatCall(view)}`] };
}

function planDecisions(operation: Decision, views: readonly RequestView[]): Plan {
  const ended = views.filter((view) => !isWaiting(view));
  return {
    steps: views.filter(isWaiting).map((view) => toDecisionStep(operation, view)),
    settled: ended.map((view) => refuse(view, "REQUEST_ENDED", `the request has ended: ${describeStatus(view)}`)),
  };
}

/**
 * Notes at each step why it would fail, or what its approval would lead to. Such a step is still sent, because an earlier
 * one may make it succeed. With `--dry-run`, it counts as failed.
 */
async function tryPlan(
  reader: AccountReader,
  user: User,
  plan: Plan,
  views: readonly RequestView[],
  { dryRun }: SigningFlags,
): Promise<Plan> {
  if (plan.steps.length > PREVIEWS_MAX && !dryRun) return plan;
  const settled = [...plan.settled];
  const viewsById = new Map(views.map((view) => [view.request, view]));
  const steps = await mapConcurrently(plan.steps, async (step) => {
    const addNotes = (notes: readonly string[]) => ({ ...step, notes: [...(step.notes ?? []), ...notes] });
    const view = viewsById.get(step.request!)!;
    const tried = await reader.dryRun(step, user.key);
    if (!tried.ok) {
      const { code, message } = toCallError(tried.error);
      if (dryRun) settled.push(refuse(view, code, message));
      return addNotes([`your call would fail now: ${message} (${code})`]);
    }
    if (step.operation !== "approve" || !isWaiting(view)) return step;
    const preview = await previewRequest(reader, view, (await findApprovers(reader, view)).canApprove, user.key);
    return addNotes(preview === undefined ? [] : formatPreview(preview));
  });
  return { steps, settled };
}

async function planReleases(reader: AccountReader, views: readonly RequestView[]): Promise<Plan> {
  const unreleased = new Map((await reader.listUnreleased()).map((each) => [each.request, each]));
  const steps = views.flatMap(({ request, operation, requester }) => {
    const found = unreleased.get(request);
    const note = `${operation} of ${requester} has reserved ${JSON.stringify(found?.reserved)}`;
    return found === undefined ? [] : { operation: "retryRelease", input: { request }, request, notes: [note] };
  });
  const others = views.filter(({ request }) => !unreleased.has(request));
  return { steps, settled: others.map((view) => refuse(view, "NO_REQUEST", "the request has no failed release")) };
}

function refuse({ request }: RequestView, code: string, message: string): StepOutcome {
  return { request, status: "failed", error: { code, message } };
}
