/** Leaves a node's local token where the commands and programs of the same user find it, and no other user. */
import { mkdirSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { dirname } from "node:path";
import { locateLocalToken } from "../../client/request/localTokenFile.ts";
import { writeExclusive } from "../../system/atomicFile.ts";
import type { Logger } from "../../system/logging.ts";
import { getErrorMessage } from "../../system/systemError.ts";

/** The addresses of loopback at which a server for all addresses is found. */
const LOOPBACK_OF_WILDCARD: Readonly<Record<string, readonly string[]>> = {
  "0.0.0.0": ["127.0.0.1"],
  "::": ["127.0.0.1", "::1"],
};

export interface LocalTokenPlaces {
  readonly scheme: "http" | "https";
  /** The address that the server has bound. Before that, another user could listen there and receive the token. */
  readonly bound: AddressInfo;
  /** A further file for the token, in the node's directory. */
  readonly file: string | undefined;
}

/**
 * Writes the token's files. A node without them still serves clients with other tokens, so a failure is only logged.
 * @returns a function that deletes the files
 */
export function publishLocalToken(secret: string, { scheme, bound, file }: LocalTokenPlaces, log: Logger): () => void {
  const written: string[] = [];
  const write = (locate: () => string): void => {
    try {
      const path = locate();
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      // A killed node leaves its file, whose mode may have been changed since.
      rmSync(path, { force: true });
      writeExclusive(path, `${secret}\n`, 0o600);
      written.push(path);
    } catch (error) {
      const remedy = file !== undefined && written.includes(file) ? `; give commands --token-file ${file}` : "";
      log.write("warn", "http", `cannot store the token for this user's commands: ${getErrorMessage(error)}${remedy}`);
    }
  };
  if (file !== undefined) write(() => file);
  for (const address of LOOPBACK_OF_WILDCARD[bound.address] ?? [bound.address]) {
    const host = address.includes(":") ? `[${address}]` : address;
    write(() => locateLocalToken(new URL(`${scheme}://${host}:${bound.port}`)));
  }
  return () => {
    for (const path of written.splice(0)) {
      try {
        rmSync(path, { force: true });
      } catch {
        // A token whose node has stopped opens nothing.
      }
    }
  };
}
