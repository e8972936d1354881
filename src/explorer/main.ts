/**
 * The explorer, which a node serves at `/`. It shows the node's answers, and verifies a transaction in the browser. It uses
 * no framework and loads nothing from other servers, which a strict Content-Security-Policy enforces.
 */
import { type Address, addressOf, readAddress } from "./address.ts";
import { ask, NodeError } from "./answers.ts";
import { accountsView, requestsView } from "./application/accounts.ts";
import { learnOfAccounts } from "./application/authors.ts";
import { collectionsView } from "./application/collections.ts";
import { entryView } from "./application/entry.ts";
import { runView } from "./application/run.ts";
import { scheduledView } from "./application/scheduled.ts";
import { blockView } from "./block.ts";
import { element, rememberGenesis, rememberNames, pageElement, type View, visible } from "./dom.ts";
import { forksView } from "./forks.ts";
import { showHealth, showSilence, showTitle, tellTrouble } from "./health.ts";
import { keysView, keyView } from "./keys.ts";
import { networkView } from "./network.ts";
import { showNewest } from "./overview/newest.ts";
import { showHour, showStatus } from "./overview/overview.ts";
import { producersView } from "./producers.ts";
import { findView } from "./search.ts";
import { followTrail, moveOn, returnTo } from "./trail.ts";
import { transactionView } from "./transaction.ts";
import { transactionsView } from "./transactions.ts";
import { WITHOUT_INITIAL_STATE } from "../client/request/reads.ts";

/** Times between two requests for the node's status, and for the content of a view, ms. */
const STATUS_EVERY_MS = 1_000;
const VIEW_EVERY_MS = 2_500;
/** Polling interval of a hidden page, whose tab still shows the health, ms. */
const HIDDEN_EVERY_MS = 10_000;
/** Time limit of a status request, after which the node counts as unreachable, ms. */
const STATUS_TIMEOUT_MS = 5_000;

const VIEWS: Readonly<Record<string, (address: Address) => Promise<View>>> = {
  keys: ({ query }) => keysView(query),
  key: ({ target, query }) => keyView(target, query),
  collections: ({ target, query }) => collectionsView(target, query),
  entry: ({ target, query }) => entryView(target, query),
  account: ({ target }) => accountsView(target),
  requests: requestsView,
  scheduled: scheduledView,
  run: ({ query }) => runView(query),
  transactions: ({ query }) => transactionsView(query),
  producers: producersView,
  network: networkView,
  forks: forksView,
  block: ({ target }) => blockView(target),
  tx: ({ target }) => transactionView(target),
  find: ({ target }) => findView(target),
};

/** The navigation tab that is highlighted for each detail view. */
const TAB_OF: Readonly<Record<string, string>> = { key: "keys", entry: "collections", tx: "transactions" };

let shown: View | undefined;
/** True if the view could not be loaded, and another try may help. */
let isToRetry = false;
/** Id of the chain whose genesis has been read. */
let genesisChainId = "";

async function askStatus(): Promise<void> {
  const status = await ask("/v1/status", STATUS_TIMEOUT_MS);
  const [{ producers }, { peers }] = document.hidden
    ? [{ producers: [] }, { peers: [] }]
    : await Promise.all([ask("/v1/producers"), ask("/v1/peers")]);
  showHealth(status);
  if (document.hidden) return;
  rememberNames(producers);
  pageElement("name").textContent = visible(status.name);
  pageElement("chain").textContent = status.chainId;
  pageElement("chain").title = `chain id ${status.chainId}`;
  pageElement("scheduled").hidden &&= status.scheduled === undefined;
  showStatus(status, producers, peers);
  if (status.chainId !== genesisChainId) await readGenesis();
  genesisChainId = status.chainId;
  if (!pageElement("overview").hidden) await showNewest(status);
}

/** Shows the view that the address names. */
async function showView(): Promise<void> {
  const { hash } = location;
  shown = undefined;
  // The old content stays until the new one has arrived.
  pageElement("overview").hidden ||= hash.length > 2;
  const [view, name] = await viewOf(hash);
  if (location.hash === hash) put(view, name);
}

function put(view: View | undefined, name: string): void {
  shown = view;
  pageElement("overview").hidden = view !== undefined;
  pageElement("shown").hidden = view === undefined;
  pageElement("shown").replaceChildren(...(view?.content ?? []));
  document.body.classList.toggle("within", view !== undefined);
  showTitle(view?.title ?? "");
  for (const entry of document.querySelectorAll("#views a")) {
    if (entry.getAttribute("href") === addressOf(TAB_OF[name] ?? name)) entry.setAttribute("aria-current", "page");
    else entry.removeAttribute("aria-current");
  }
}

/** Loads the view of an address. The overview has none, since its elements are in index.html. */
async function viewOf(hash: string): Promise<readonly [View | undefined, string]> {
  const name = nameIn(hash);
  isToRetry = false;
  try {
    return [await VIEWS[name]?.(readAddress(hash)), name];
  } catch (error) {
    isToRetry = error instanceof NodeError && error.status !== 400;
    return [{ title: "Error", content: [element("p", "bad", errorText(error))] }, name];
  }
}

/** Name of the view in an address; empty for the overview. */
function nameIn(hash: string): string {
  const [name = ""] = hash.replace(/^#?\/?/, "").split(/[/?]/);
  return Object.hasOwn(VIEWS, name) ? name : "";
}

/** Loads the view of a new address, or restores the saved view after "Back" or "Forward". */
async function move(): Promise<void> {
  const back = moveOn(isToRetry ? undefined : shown);
  if (back?.view === undefined) await showView();
  else put(back.view, nameIn(location.hash));
  if (back === undefined) scrollTo(0, 0);
  else returnTo(back);
}

function errorText(error: unknown): string {
  if (error instanceof NodeError) return error.message;
  console.error(error);
  return `the explorer failed: ${String(error)}`;
}

/** Runs `work` periodically. A hidden page uses the interval `hiddenMs`, or pauses if that is 0. */
function repeat(everyMs: number, hiddenMs: number, work: () => Promise<void>): void {
  const again = async (): Promise<void> => {
    if (!document.hidden || hiddenMs > 0) await work();
    setTimeout(() => void again(), document.hidden ? Math.max(everyMs, hiddenMs) : everyMs);
  };
  void again();
}

/** Updates the view. It stays as it is while a part of it is selected, or somebody types in it. */
async function refresh(): Promise<void> {
  if (isToRetry) return showView();
  if (shown === undefined) return showHour();
  const [all, focused] = [pageElement("shown"), document.activeElement];
  const link = all.contains(focused) ? focused?.getAttribute("href") : undefined;
  if (link === null || getSelection()?.isCollapsed === false) return;
  await shown.refresh?.();
  if (link === undefined || focused?.isConnected === true) return;
  [...all.querySelectorAll("a")].find((each) => each.getAttribute("href") === link)?.focus({ preventScroll: true });
}

/** Reads the genesis, to adapt the navigation to a custom application and to detect a recovered chain. */
async function readGenesis(): Promise<void> {
  const genesis = await ask("/v1/genesis", undefined, WITHOUT_INITIAL_STATE);
  rememberGenesis(genesis as Parameters<typeof rememberGenesis>[0]);
  if (genesis.application.name === "kv") return;
  const entry = pageElement("state") as HTMLAnchorElement;
  entry.href = addressOf("collections");
  entry.textContent = "Data";
  pageElement("try").hidden = false;
  pageElement("accounts").hidden = pageElement("requests").hidden = !(await learnOfAccounts());
}

async function start(): Promise<void> {
  pageElement("overview").hidden = location.hash.length > 2;
  followTrail();
  pageElement("find").addEventListener("submit", (event) => {
    event.preventDefault();
    const what = (pageElement("ref") as HTMLInputElement).value.trim();
    if (what !== "") location.hash = addressOf("find", what);
  });
  const tell = (error: unknown): void => {
    if (error instanceof NodeError && error.isSilence) showSilence();
    else tellTrouble(errorText(error));
  };
  const status = (): Promise<void> => askStatus().catch(tell);
  window.addEventListener("hashchange", () => void move());
  window.addEventListener("reload", () => void showView());
  // The status is loaded first, because views need the names of the producers.
  await status();
  await showView();
  repeat(STATUS_EVERY_MS, HIDDEN_EVERY_MS, status);
  repeat(VIEW_EVERY_MS, 0, () => refresh().catch(tell));
}

void start();
