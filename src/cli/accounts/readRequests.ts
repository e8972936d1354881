/** `cairn requests list` and `show`. */
import type { RequestView, WaitingRequest } from "../../accounts/v2/index.ts";
import { formatRequestState } from "../../application/approvalRequestSteps.ts";
import { ClientError } from "../../client/index.ts";
import { elideCiphertext, shortenId } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { formatFields, formatTable, printResult } from "../terminal.ts";
import { AccountReader, isWaiting, type UnreleasedRequest } from "./accountReader.ts";
import type { Flags } from "./commands.ts";
import { describeApprovers, describeParties, findApprovers, hintAtRelease } from "./missingApprovals.ts";
import {
  describeStatus,
  formatCall,
  formatDeadline,
  formatPreview,
  previewRequest,
  toVisibleLine,
} from "./requestText.ts";

/** Number of characters of an input that a list shows. */
const EXCERPT_LENGTH = 60;

export async function requestsListCommand(flags: Flags["requestsList"]): Promise<ExitStatus> {
  const { organisation, operation, mine } = flags;
  const reader = await AccountReader.open(flags);
  const select = <T extends { readonly operation: string }>(all: readonly T[]) => ({
    requests: all.filter((each) => each.operation === (operation ?? each.operation)),
  });
  const print = (all: readonly WaitingRequest[], whose: string) =>
    printResult(flags, select(all), ({ requests }) =>
      requests.length === 0
        ? `no request ${operation === undefined ? "" : `for ${operation} `}${whose}`
        : formatWaiting(requests),
    );
  if (flags.unreleased)
    return printResult(flags, select(await reader.listUnreleased()), ({ requests }) => formatUnreleased(requests));
  if (organisation !== undefined) {
    await reader.requireOrganisation(organisation);
    return print(await reader.listNaming(organisation), `waits for ${organisation}`);
  }
  const account = await chooseAccount(reader, flags);
  return mine
    ? print(await reader.listOpenedBy(account), `of ${account} waits`)
    : print(await reader.listPending({ account }), `waits for ${account}`);
}

async function chooseAccount(reader: AccountReader, flags: Flags["requestsList"]): Promise<string> {
  const account = flags.account ?? (await reader.findUser(flags))?.name;
  if (account === undefined)
    throw new Failure("invalid", "say whose requests to list: --key or CAIRN_KEY, --account, or --organisation");
  const [organisation, name] = account.split("/");
  if (!name) throw new Failure("invalid", `--account ${account}: must be ORGANISATION/NAME, such as north/ann`);
  if ((await reader.listAccounts(organisation)).some((each) => each.name === account)) return account;
  throw new Failure("refused", `there is no account ${account}`);
}

function formatWaiting(requests: readonly WaitingRequest[]): string {
  const rows = requests.map((each) => [
    shortenId(each.request),
    each.operation,
    each.requester,
    each.blockedBy === undefined ? String(each.missing) : `${each.missing}, blocked by ${each.blockedBy}`,
    formatDeadline(each),
    formatExcerpt(each.input),
  ]);
  return formatTable(
    ["id", "operation", "requester", "missing", "deadline", "input"],
    rows.map((row) => row.map(toVisibleLine)),
  );
}

function formatUnreleased(requests: readonly UnreleasedRequest[]): string {
  if (requests.length === 0) return "no reservation is unreleased";
  const rows = requests.map(({ request, operation, caller, status, reason, reserved }) =>
    [shortenId(request), operation, caller.name, formatRequestState({ status, reason }), formatExcerpt(reserved)].map(
      toVisibleLine,
    ),
  );
  return formatTable(["id", "operation", "requester", "ending", "reserved"], rows);
}

function formatExcerpt(value: unknown): string {
  const text = elideCiphertext(JSON.stringify(value ?? null));
  return text.length > EXCERPT_LENGTH ? `${text.slice(0, EXCERPT_LENGTH - 3)}...` : text;
}

export async function requestsShowCommand(id: string, flags: Flags["requestsShow"]): Promise<ExitStatus> {
  const reader = await AccountReader.open(flags);
  const view = await reader.findRequest(id);
  if (!isWaiting(view)) return showEnded(reader, view, flags);
  const approvers = await findApprovers(reader, view);
  const preview = await previewRequest(reader, view, approvers.canApprove, (await reader.findUser(flags))?.key);
  const fields = formatRequest(view, view.input, {
    parties: describeParties(view),
    missing: describeApprovers(approvers),
    deadline: formatDeadline(view),
  });
  const why = reader.hasInbox ? "no account can approve" : "without the option inbox, only the last approval has one";
  const lines = preview === undefined ? [`there is no preview: ${why}`] : formatPreview(preview);
  const canApprove = approvers.canApprove.map(({ name }) => name);
  return printResult(flags, { ...view, canApprove, preview }, () => [fields, ...lines.map(toVisibleLine)].join("\n"));
}

/** The state drops the input of an ended request, so this looks for it in the blocks that the node still has. */
async function showEnded(
  reader: AccountReader,
  view: Exclude<RequestView, WaitingRequest>,
  flags: Flags["requestsShow"],
): Promise<ExitStatus> {
  const history = await reader.client.requestHistory(view.request).catch((error: unknown) => {
    if (error instanceof ClientError && error.details.nodeCode === "BLOCKS_GONE") return undefined;
    throw error;
  });
  const { operation, requestedIn, endedIn } = history ?? {};
  const input = operation?.[view.operation];
  return printResult(flags, { ...view, input, requestedIn, endedIn }, () =>
    formatRequest(view, input, {
      ended:
        view.endHeight === undefined
          ? undefined
          : `at height ${view.endHeight}${endedIn ? `, in transaction ${endedIn}` : ""}`,
      reservation: view.isUnreleased && hintAtRelease(view.request),
    }),
  );
}

function formatRequest(view: RequestView, input: unknown, more: Readonly<Record<string, string | undefined>>): string {
  const fields = {
    request: view.request,
    status: describeStatus(view),
    operation: formatCall({ operation: view.operation, input }),
    requester: `${view.requester}, at height ${view.height}`,
    "approved by": view.approvedBy?.join(", "),
    "declined by": view.declinedBy?.join(", "),
    ...more,
  };
  return formatFields(
    Object.entries(fields).flatMap(([name, text]) => (text ? [[name, toVisibleLine(text)] as const] : [])),
  );
}
