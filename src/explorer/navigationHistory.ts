/** Navigation history: "Back" restores a view with its scroll position and focused link. */
import type { View } from "./dom.ts";

interface SavedView {
  /** The saved view; undefined for the overview. */
  readonly view: View | undefined;
  readonly top: number;
  readonly link: HTMLElement | undefined;
}

const SAVED_VIEWS_MAX = 20;

const savedViews = new Map<number, SavedView>();
let currentEntryId = Date.now();
let newestEntryId = currentEntryId;
let clickedLink: HTMLElement | undefined;

export function trackNavigation(): void {
  history.scrollRestoration = "manual";
  history.replaceState({ place: currentEntryId }, "");
  document.addEventListener("click", ({ target }) => {
    clickedLink = target instanceof Element ? (target.closest("a") ?? undefined) : undefined;
  });
}

/** Saves the view that the user has just left, and returns the saved view of the new history entry, if any. */
export function switchHistoryEntry(view: View | undefined): SavedView | undefined {
  savedViews.delete(currentEntryId);
  savedViews.set(currentEntryId, { view, top: scrollY, link: clickedLink });
  clickedLink = undefined;
  for (const place of [...savedViews.keys()].slice(0, -SAVED_VIEWS_MAX)) savedViews.delete(place);
  const { place } = (history.state ?? {}) as { readonly place?: number };
  if (place === undefined) {
    currentEntryId = newestEntryId = Math.max(newestEntryId + 1, Date.now());
    history.replaceState({ place: currentEntryId }, "");
    return undefined;
  }
  currentEntryId = place;
  return savedViews.get(place);
}

export function restoreScrollAndFocus({ top, link }: SavedView): void {
  scrollTo(0, top);
  if (link?.isConnected === true) link.focus({ preventScroll: true });
}
