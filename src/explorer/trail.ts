/** Navigation history: "Back" restores a view with its scroll position and focused link. */
import type { View } from "./dom.ts";

interface Left {
  /** The saved view; undefined for the overview. */
  readonly view: View | undefined;
  readonly top: number;
  readonly link: HTMLElement | undefined;
}

const KEPT = 20;

const left = new Map<number, Left>();
let here = Date.now();
let newest = here;
let followed: HTMLElement | undefined;

export function followTrail(): void {
  history.scrollRestoration = "manual";
  history.replaceState({ place: here }, "");
  document.addEventListener("click", ({ target }) => {
    followed = target instanceof Element ? (target.closest("a") ?? undefined) : undefined;
  });
}

/** Saves the view that the user has just left, and returns the saved view of the new history entry, if any. */
export function moveOn(view: View | undefined): Left | undefined {
  left.delete(here);
  left.set(here, { view, top: scrollY, link: followed });
  followed = undefined;
  for (const place of [...left.keys()].slice(0, -KEPT)) left.delete(place);
  const { place } = (history.state ?? {}) as { readonly place?: number };
  if (place === undefined) {
    here = newest = Math.max(newest + 1, Date.now());
    history.replaceState({ place: here }, "");
    return undefined;
  }
  here = place;
  return left.get(place);
}

export function returnTo({ top, link }: Left): void {
  scrollTo(0, top);
  if (link?.isConnected === true) link.focus({ preventScroll: true });
}
