/**
 * Encodes option and fault values as text for the playground's URL. No text contains a dot, a semicolon or an equals
 * sign.
 */

export type Value =
  | number
  | string
  | boolean
  | readonly number[]
  | readonly string[]
  | readonly (readonly [number, number])[];

export interface Codec<T extends Value = Value> {
  /** Description of a valid text, for error messages. */
  readonly what: string;
  write(value: T): string;
  /**
   * Parses a value, and returns undefined if the text is invalid.
   * @param nodes number of nodes in the run
   */
  read(text: string, nodes: number): T | undefined;
}

export function wholeNumber(min: number, max: number): Codec<number> {
  return {
    what: `a whole number from ${min} to ${max}`,
    write: String,
    read: (text) => {
      const value = Number(text);
      return `${value}` === text && Number.isSafeInteger(value) && value >= min && value <= max ? value : undefined;
    },
  };
}

export function oneOf<Name extends string>(names: readonly Name[]): Codec<Name> {
  return {
    what: `one of ${names.join(", ")}`,
    write: String,
    read: (text) => names.find((name) => name === text),
  };
}

export function someOf(names: readonly string[]): Codec<readonly string[]> {
  return {
    what: `some of ${names.join(", ")}, with a + between them`,
    write: (value) => value.join("+"),
    read: (text) => {
      const list = text.split("+");
      return list.every((name, at) => names.includes(name) && list.indexOf(name) === at) ? list : undefined;
    },
  };
}

export const flag: Codec<boolean> = {
  what: "on or off",
  write: (value) => (value ? "on" : "off"),
  read: (text) => (text === "on" ? true : text === "off" ? false : undefined),
};

/** Encodes the times of drawn faults in ms without rounding, with `_` as the decimal point, or as "Infinity". */
export const exactMs: Codec<number> = {
  what: "ms like 1200 or 12_5",
  write: (value) => `${value}`.replace(".", "_"),
  read: (text) => {
    const value = Number(text.replace("_", "."));
    return exactMs.write(value) === text && Math.abs(value) >= 0 ? value : undefined;
  },
};

export const node: Codec<number> = {
  what: "a node, counted from 0",
  write: String,
  read: (text, nodes) => wholeNumber(0, nodes - 1).read(text, nodes),
};

export const nodeList: Codec<readonly number[]> = {
  what: "nodes like 0+2",
  write: (value) => value.join("+"),
  read: (text, nodes) => {
    const list = text.split("+").map((each) => node.read(each, nodes) as number);
    return new Set(list).size === list.length && list.every((each) => each !== undefined) ? list : undefined;
  },
};

/** Encodes a list of directed links as (sender, receiver) pairs, such as `0-1+1-0`. */
export const directions: Codec<readonly (readonly [number, number])[]> = {
  what: "directions like 0-1+1-0",
  write: (value) => value.map((pair) => pair.join("-")).join("+"),
  read: (text, nodes) => {
    if (text === "") return [];
    const list = text.split("+").map((each) => each.split("-").map((end) => node.read(end, nodes) as number));
    const isDistinctNodePair = ([from, to, ...more]: readonly number[]): boolean =>
      from !== undefined && to !== undefined && from !== to && more.length === 0;
    return list.every(isDistinctNodePair) ? (list as unknown as [number, number][]) : undefined;
  },
};
