/** DOM helpers. Updates write only values that have changed, because the page is redrawn in every frame. */

type Child = Node | string;
type Attributes = Readonly<Record<string, string | number>>;

export function createElement<K extends keyof HTMLElementTagNameMap>(
  name: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[K] {
  return setAttributesAndChildren(document.createElement(name), attributes, children);
}

export function createSvgElement<K extends keyof SVGElementTagNameMap>(
  name: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): SVGElementTagNameMap[K] {
  return setAttributesAndChildren(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

function setAttributesAndChildren<E extends HTMLElement | SVGElement>(
  made: E,
  attributes: Attributes,
  children: readonly Child[],
): E {
  for (const [name, value] of Object.entries(attributes)) {
    // Set `style.cssText`: the content security policy with which nodes serve the page forbids the style attribute.
    if (name === "style") made.style.cssText = `${value}`;
    else made.setAttribute(name, `${value}`);
  }
  made.append(...children);
  return made;
}

/** Returns an element of index.html. */
export function getElement<E extends HTMLElement = HTMLElement>(id: string): E {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`index.html has no #${id}`);
  return found as E;
}

export function setAttribute(target: Element, name: string, value: string | number): void {
  const text = `${value}`;
  if (target.getAttribute(name) !== text) target.setAttribute(name, text);
}

export function setText(target: Element, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}

/** Last transform of each moved element, cached because reading a style from the browser is slow. */
const lastPositions = new WeakMap<SVGElement, string>();

/** Moves an SVG element by setting its CSS transform, so that a CSS transition can animate the move. */
export function moveTo(target: SVGElement, x: number, y: number): void {
  const transform = `translate(${x.toFixed(1)}px, ${y.toFixed(1)}px)`;
  if (lastPositions.get(target) === transform) return;
  lastPositions.set(target, transform);
  target.style.transform = transform;
}

/**
 * Keeps one element for each key: it makes elements for new keys and removes those of missing ones.
 * @param leave removes an element, at once or after an animation
 */
export class KeyedElements<K, E extends Element> {
  readonly #elements = new Map<K, E>();
  readonly #parent: Element;
  readonly #leave: (element: E) => void;

  constructor(parent: Element, leave: (element: E) => void = (element) => element.remove()) {
    this.#parent = parent;
    this.#leave = leave;
  }

  /** Draws an element for each item, in their order. */
  update<T>(
    items: readonly T[],
    keyOf: (item: T) => K,
    make: (item: T) => E,
    draw: (element: E, item: T) => void,
  ): void {
    const gone = new Set(this.#elements.keys());
    for (const item of items) {
      const key = keyOf(item);
      gone.delete(key);
      let found = this.#elements.get(key);
      if (found === undefined) {
        found = make(item);
        this.#elements.set(key, found);
        this.#parent.append(found);
      }
      draw(found, item);
    }
    for (const key of gone) {
      this.#leave(this.#elements.get(key) as E);
      this.#elements.delete(key);
    }
  }
}
