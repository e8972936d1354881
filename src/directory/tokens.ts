/** A node's tokens outside `config.toml`: those in `http.tokensFile`, and the two that each start makes. */
import { createHmac } from "node:crypto";
import { RIGHTS } from "../api/route.ts";
import { Failure } from "../system/failure.ts";
import { describeReadError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";
import type { Config } from "./config.ts";
import { parseToken, type Token } from "./settings.ts";

/**
 * Returns the token for requests to a directory's running node: its local token, or the strongest one in its settings.
 * The latter serves a member of the directory's group, and a node of release 0.8.0.
 */
export function findOwnToken({ localTokenFile, token, tokens }: Config["http"]): string | undefined {
  try {
    return readText(localTokenFile).trim();
  } catch {
    const [strongest] = tokens.toSorted((one, other) => RIGHTS.indexOf(other.right) - RIGHTS.indexOf(one.right));
    return token ?? strongest?.secret;
  }
}

/** Returns the address for a node's own token. At another address of the same name, another user may listen. */
export function toOwnAddress(listenHost: string): string {
  return ["localhost", "0.0.0.0", "::"].includes(listenHost) ? "127.0.0.1" : listenHost;
}

/** Derives the token for links to the explorer. It can only read, because links get copied and browsers keep them. */
export function deriveExplorerToken(localToken: string): string {
  return createHmac("sha256", localToken).update("explorer").digest("hex").slice(0, 32);
}

/** Reads one `NAME RIGHT SECRET` from each line that is neither empty nor a comment. Throws a Failure without secrets. */
export function readTokensFile(file: string): Token[] {
  let text: string;
  try {
    text = readText(file);
  } catch (error) {
    throw new Failure("unavailable", `http.tokensFile: ${describeReadError(file, error)}`);
  }
  return text.split("\n").flatMap((line, index) => {
    if (/^\s*(?:#|$)/.test(line)) return [];
    const token = parseToken(line.trim().replaceAll(/\s+/g, " "));
    if (token !== undefined) return token;
    const form = "must be NAME RIGHT SECRET, with a random secret such as 5f0c81d2ae";
    throw new Failure("invalid", `http.tokensFile: ${file}, line ${index + 1}: ${form}`);
  });
}
