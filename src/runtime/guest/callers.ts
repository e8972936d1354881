/** Finds the callers of a library function from the stack trace. */

/** Lists the frames of the stack outside this library, the innermost first. */
export function listCallers(): string[] {
  const frames = (new Error().stack ?? "").split("\n");
  return frames.filter((each) => each !== "" && !/\(native\)|node_modules\/cairn-ledger\//.test(each));
}

/**
 * Whether a stack frame is in the application's own files. Packages in sloppy mode are evaluated from text, and their
 * frames name no file.
 */
export function isApplicationFrame(frame: string | undefined): boolean {
  return frame !== undefined && !/node_modules\/|<input>/.test(frame);
}
