/** The default receiver of a client's warnings. */

/** Returns a function that prints only its first warning. */
export function createOneTimeWarner(): (warning: string) => void {
  let hasWarned = false;
  return (warning) => {
    // oxlint-disable-next-line no-console
    if (!hasWarned) console.warn(`cairn: ${warning}`);
    hasWarned = true;
  };
}
