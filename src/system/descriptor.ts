/** Lets `using` close a file descriptor, which the synchronous functions of `node:fs` give as a bare number. */
import { closeSync, type OpenMode, openSync } from "node:fs";

/** Opens a file as `openSync` does, until the end of the block that declares it with `using`. */
export function openDescriptor(path: string, flags: OpenMode): { readonly fd: number } & Disposable {
  const fd = openSync(path, flags);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}
