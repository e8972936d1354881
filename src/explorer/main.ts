/**
 * The explorer, which a node serves at `/`. It shows the node's answers, and verifies a transaction in the browser. It uses
 * no framework and loads nothing from other servers, which a strict Content-Security-Policy enforces.
 */
import { type PageAddress, buildPageRoute, parsePageRoute } from "./pageRoutes.ts";
import { fetchJson, NodeError, STATUS_TIMEOUT_MS } from "./nodeApi.ts";
import { ensureSignedIn, updateSignOutButton } from "./access/signIn.ts";
import { renderAccountsView, renderRequestsView } from "./application/accounts.ts";
import { detectAccountsSupport } from "./application/authors.ts";
import { renderCollectionsView } from "./application/collections.ts";
import { renderEntryView } from "./application/entry.ts";
import { renderCallView } from "./application/callForm.ts";
import { renderScheduledWorkView } from "./application/scheduledWork.ts";
import { renderBlockView } from "./block.ts";
import {
  createElement,
  cacheRecoveryHeight,
  cacheProducerNames,
  getPageElement,
  type View,
  escapeInvisibleCharacters,
} from "./dom.ts";
import { focusHeading, keepFocusWithin } from "./focus.ts";
import { renderForksView } from "./forks.ts";
import { showHealth, showNodeUnreachable, showTitle, showError } from "./health.ts";
import { renderKeysView, renderKeyView } from "./keys.ts";
import { renderNetworkView } from "./network.ts";
import { refreshLatestLists } from "./overview/latestBlocksAndTransactions.ts";
import { refreshCharts, showStatus } from "./overview/overview.ts";
import { renderProducersView } from "./producers.ts";
import { renderJsonView } from "./rawAnswer.ts";
import { renderSearchView } from "./search.ts";
import { trackNavigation, switchHistoryEntry, restoreScrollAndFocus } from "./navigationHistory.ts";
import { renderTransactionView } from "./transaction.ts";
import { renderTransactionsView } from "./transactions.ts";
import { WITHOUT_INITIAL_STATE } from "../client/request/failoverReads.ts";

/** Polling intervals for the node's status and for the content of the current view, ms. */
const STATUS_INTERVAL_MS = 1_000;
const VIEW_INTERVAL_MS = 2_500;
/**
 * Status polling interval while the page is hidden, ms. Polling continues because the browser tab shows the node's
 * health.
 */
const HIDDEN_INTERVAL_MS = 10_000;

const VIEWS: Readonly<Record<string, (address: PageAddress) => Promise<View>>> = {
  keys: ({ query }) => renderKeysView(query),
  key: ({ target, query }) => renderKeyView(target, query),
  collections: ({ target, query }) => renderCollectionsView(target, query),
  entry: ({ target, query }) => renderEntryView(target, query),
  account: ({ target }) => renderAccountsView(target),
  requests: renderRequestsView,
  scheduled: renderScheduledWorkView,
  run: ({ query }) => renderCallView(query),
  transactions: ({ query }) => renderTransactionsView(query),
  producers: renderProducersView,
  network: renderNetworkView,
  forks: renderForksView,
  block: ({ target }) => renderBlockView(target),
  tx: ({ target }) => renderTransactionView(target),
  find: ({ target }) => renderSearchView(target),
  json: ({ target }) => renderJsonView(target),
};

/** The navigation tab that is highlighted for each detail view. */
const TAB_BY_VIEW: Readonly<Record<string, string>> = { key: "keys", entry: "collections", tx: "transactions" };

let currentView: View | undefined;
/** True if loading the view failed and a retry may succeed. */
let shouldRetry = false;
/** Id of the chain whose genesis has been read. */
let genesisChainId = "";

async function refreshStatus(): Promise<void> {
  updateSignOutButton();
  const status = await fetchJson("/v1/status", STATUS_TIMEOUT_MS);
  const [{ producers }, { peers }] = document.hidden
    ? [{ producers: [] }, { peers: [] }]
    : await Promise.all([fetchJson("/v1/producers"), fetchJson("/v1/peers")]);
  showHealth(status);
  if (document.hidden) return;
  cacheProducerNames(producers);
  getPageElement("name").textContent = escapeInvisibleCharacters(status.name);
  getPageElement("chain").textContent = status.chainId;
  getPageElement("chain").title = `chain id ${status.chainId}`;
  getPageElement("scheduled").hidden &&= status.scheduled === undefined;
  showStatus(status, producers, peers);
  if (status.chainId !== genesisChainId) await readGenesis();
  genesisChainId = status.chainId;
  if (!getPageElement("overview").hidden) await refreshLatestLists(status);
}

/** Loads and shows the view for the current URL hash. */
async function showView(): Promise<void> {
  const { hash } = location;
  currentView = undefined;
  // Hide the overview at once when leaving it. Any other view stays visible until the new view has loaded.
  getPageElement("overview").hidden ||= hash.length > 2;
  const [view, name] = await loadView(hash);
  if (location.hash === hash) mountView(view, name);
}

function mountView(view: View | undefined, name: string): void {
  const main = getPageElement("main");
  const readHeading = () => getPageElement("shown").querySelector("h2")?.textContent;
  const [heading, hadFocus] = [readHeading(), main.contains(document.activeElement)];
  currentView = view;
  getPageElement("overview").hidden = view !== undefined;
  getPageElement("shown").hidden = view === undefined;
  getPageElement("shown").replaceChildren(...(view?.content ?? []));
  document.body.classList.toggle("within", view !== undefined);
  showTitle(view?.title ?? "");
  // Under the same heading a view has the same controls, so the focus stays on the one that was used.
  if (hadFocus && readHeading() !== heading) focusHeading(main);
  for (const entry of document.querySelectorAll("#views a")) {
    if (entry.getAttribute("href") === buildPageRoute(TAB_BY_VIEW[name] ?? name))
      entry.setAttribute("aria-current", "page");
    else entry.removeAttribute("aria-current");
  }
}

/** Loads the view for a URL hash. The view is undefined for the overview, whose elements are in index.html. */
async function loadView(hash: string): Promise<readonly [View | undefined, string]> {
  const name = parseViewName(hash);
  shouldRetry = false;
  try {
    return [await VIEWS[name]?.(parsePageRoute(hash)), name];
  } catch (error) {
    shouldRetry = error instanceof NodeError && error.status !== 400;
    return [{ title: "Error", content: [createElement("p", "bad", describeError(error))] }, name];
  }
}

/** Name of the view in an address; empty for the overview. */
function parseViewName(hash: string): string {
  const [name = ""] = hash.replace(/^#?\/?/, "").split(/[/?]/);
  return Object.hasOwn(VIEWS, name) ? name : "";
}

/** Loads the view of a new address, or restores the saved view after "Back" or "Forward". */
async function onNavigate(): Promise<void> {
  const back = switchHistoryEntry(shouldRetry ? undefined : currentView);
  if (back?.view === undefined) await showView();
  else mountView(back.view, parseViewName(location.hash));
  if (back === undefined) scrollTo(0, 0);
  else restoreScrollAndFocus(back);
}

function describeError(error: unknown): string {
  if (error instanceof NodeError) return error.message;
  console.error(error);
  return `the explorer failed: ${String(error)}`;
}

/** Runs `work` periodically. A hidden page uses the interval `hiddenMs`, or pauses if that is 0. */
function runPeriodically(everyMs: number, hiddenMs: number, work: () => Promise<void>): void {
  const again = async (): Promise<void> => {
    if (!document.hidden || hiddenMs > 0) await work();
    setTimeout(() => void again(), document.hidden ? Math.max(everyMs, hiddenMs) : everyMs);
  };
  void again();
}

/** Refreshes the current view, unless the user has selected text. */
async function refreshCurrentView(): Promise<void> {
  if (shouldRetry) return showView();
  if (currentView === undefined) return refreshCharts();
  if (getSelection()?.isCollapsed !== false) await currentView.refresh?.();
}

/** Reads the genesis, to adapt the navigation to a custom application and to detect a recovered chain. */
async function readGenesis(): Promise<void> {
  const genesis = await fetchJson("/v1/genesis", undefined, WITHOUT_INITIAL_STATE);
  cacheRecoveryHeight(genesis as Parameters<typeof cacheRecoveryHeight>[0]);
  if (genesis.application.name === "kv") return;
  const entry = getPageElement("state") as HTMLAnchorElement;
  entry.href = buildPageRoute("collections");
  entry.textContent = "Data";
  getPageElement("try").hidden = false;
  getPageElement("accounts").hidden = getPageElement("requests").hidden = !(await detectAccountsSupport());
}

async function start(): Promise<void> {
  getPageElement("overview").hidden = true;
  await ensureSignedIn();
  getPageElement("overview").hidden = location.hash.length > 2;
  trackNavigation();
  keepFocusWithin(getPageElement("main"));
  getPageElement("find").addEventListener("submit", (event) => {
    event.preventDefault();
    const what = (getPageElement("ref") as HTMLInputElement).value.trim();
    if (what !== "") location.hash = buildPageRoute("find", what);
  });
  const tell = (error: unknown): void => {
    if (error instanceof NodeError && error.isUnreachable) showNodeUnreachable();
    else showError(describeError(error));
  };
  // When the token has ended, loading the page again drops the chain's data, and leads to the sign-in page.
  const status = (): Promise<void> =>
    refreshStatus().catch((error: unknown) =>
      error instanceof NodeError && error.status === 401 ? location.reload() : tell(error),
    );
  window.addEventListener("hashchange", () => void onNavigate());
  window.addEventListener("reload", () => void showView());
  // The status is loaded first, because views need the names of the producers.
  await status();
  await showView();
  runPeriodically(STATUS_INTERVAL_MS, HIDDEN_INTERVAL_MS, status);
  runPeriodically(VIEW_INTERVAL_MS, 0, () => refreshCurrentView().catch(tell));
}

void start();
