/** Removes and returns the first entries of a list, up to the first one for which `passes` is false. */
export function shiftWhile<T>(list: T[], passes: (entry: T) => boolean): T[] {
  const end = list.findIndex((entry) => !passes(entry));
  return list.splice(0, end === -1 ? list.length : end);
}
