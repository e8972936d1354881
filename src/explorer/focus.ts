/** Keeps the keyboard focus, which a browser drops when the focused element is removed, hidden or disabled. */

interface FocusedPlace {
  readonly element: HTMLElement;
  /** The element's position among its equivalents. */
  readonly position: number;
  /** The element's ancestors, nearest first. */
  readonly ancestors: readonly HTMLElement[];
}

/** When the focused element in `root` goes away, this focuses its replacement, or else the nearest part that is left. */
export function keepFocusWithin(root: HTMLElement): void {
  let place: FocusedPlace | undefined;
  root.addEventListener("focusin", ({ target }) => {
    const element = target as HTMLElement;
    const ancestors: HTMLElement[] = [];
    for (let each = element.parentElement; each !== null; each = each.parentElement) ancestors.push(each);
    place = { element, position: listEquivalents(root, element).indexOf(element), ancestors };
  });
  const update = (): void => {
    if (place === undefined) return;
    const { element, position, ancestors } = place;
    if (element.checkVisibility()) {
      if (element !== document.activeElement) place = undefined;
      return;
    }
    place = undefined;
    const left = ancestors.find((each) => each.checkVisibility()) ?? root;
    const equivalents = element.isConnected ? [] : listEquivalents(root, element);
    const replacement = [...equivalents.slice(position), ...equivalents].find((each) => left.contains(each));
    if (replacement === undefined) focusHeading(left);
    else moveFocus(replacement);
  };
  // Chromium also sends this event just before it removes an element, so the check waits for the removal.
  root.addEventListener("focusout", () => queueMicrotask(update));
  new MutationObserver(update).observe(root, { subtree: true, childList: true, attributeFilter: ["hidden"] });
}

/** Lists the visible elements of the same kind and name. Links with the same address take precedence. */
function listEquivalents(root: HTMLElement, element: HTMLElement): HTMLElement[] {
  const [name, address] = [getName(element), element.getAttribute("href")];
  const named = [...root.querySelectorAll<HTMLElement>(element.localName)].filter(
    (each) => getName(each) === name && each.checkVisibility(),
  );
  const exact = named.filter((each) => each.getAttribute("href") === address);
  return exact.length > 0 ? exact : named;
}

function getName(element: HTMLElement): string | null {
  return element.ariaLabel ?? (element.closest("label")?.firstChild ?? element).textContent;
}

/** Focuses the heading of a part of the page, or the part itself if it has none. */
export function focusHeading(part: HTMLElement): void {
  moveFocus([...part.querySelectorAll("h2")].find((each) => each.checkVisibility()) ?? part);
}

function moveFocus(element: HTMLElement): void {
  // A heading reports -1 by default, but takes the focus only with the attribute.
  if (element.tabIndex < 0) element.setAttribute("tabindex", "-1");
  element.focus({ preventScroll: true });
}

/** Runs a button's work unless it is still running. The button is not `disabled` meanwhile, so it keeps the focus. */
export function runUnlessBusy(button: HTMLElement, work: () => Promise<unknown>): void {
  if (button.ariaDisabled === "true") return;
  button.ariaDisabled = "true";
  void work().finally(() => (button.ariaDisabled = null));
}
