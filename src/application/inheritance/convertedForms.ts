/** Lists the code that `nextVersion` carries across a conversion, which the compiler has checked only against the old type. */
import type { Lineage } from "../definition/description.ts";
import { ANY_MEMBER, ANY_STUB, tryOnStubs } from "./stubs.ts";

export interface CrossedConversion {
  readonly version: number;
  readonly collection: string;
  /** The fields that the converter sets, if it neither reads nor changes any other. */
  readonly onlyAdds?: readonly string[] | undefined;
  /** The earlier code that still runs and that the option `checked` does not name, such as "query lightest". */
  readonly calls: readonly string[];
}

/** @param limited runs code of the application, and throws if that takes too long */
export function listCrossedConversions(newest: Lineage, limited: (run: () => void) => void): CrossedConversion[] {
  const found: CrossedConversion[] = [];
  for (let next = newest; next.previous !== undefined; next = next.previous) {
    const { version, previous, inherited } = next;
    if (inherited === undefined || inherited.migrated.length === 0) continue;
    const { migration, checked } = inherited;
    const calls = newest.calls
      .filter(({ title, run }) => previous.calls.some((each) => each.title === title && each.run === run))
      .map(({ title }) => title)
      .concat(inherited.admitCount > 0 ? "admit" : [])
      .filter((title) => !checked.includes(title.split(" ").at(-1) as string));
    for (const collection of inherited.migrated) {
      let onlyAdds: string[] | undefined;
      if (typeof migration !== "function")
        tryOnStubs(() => limited(() => (onlyAdds = listAddedFields(migration[collection] as never))));
      found.unshift({ version, collection, onlyAdds, calls });
    }
  }
  return found;
}

/** Returns the fields that a converter adds; undefined if it does anything else. */
function listAddedFields(convert: (entry: object) => Record<string, unknown>): string[] | undefined {
  let isPlain = convert.length < 2;
  const note = (name: unknown): boolean => (isPlain &&= name === ANY_MEMBER);
  const entry = new Proxy<Record<string, unknown>>(
    { [ANY_MEMBER]: ANY_STUB },
    {
      get: (_, name) => (note(name), ANY_STUB),
      has: (_, name) => note(name),
      deleteProperty: (_, name) => (note(name), true),
    },
  );
  const { [ANY_MEMBER]: rest, ...added } = convert(entry);
  return isPlain && rest === ANY_STUB && !Object.values(added).includes(undefined) ? Object.keys(added) : undefined;
}
