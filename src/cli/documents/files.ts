/** Reads and writes the plaintext of documents. Both functions throw Failure. */
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { getSystemErrorCode, describeReadError, describeWriteError } from "../../system/systemError.ts";
// oxlint-disable-next-line no-restricted-imports -- A document is binary.
import { readChunks } from "../../system/textFile.ts";
import { Failure } from "../../system/failure.ts";
import { isSystemError } from "../error.ts";
import { getInputName } from "../input.ts";

const SYNC_EVERY_BYTES = 2 ** 20;

/** Streams a document from a file, or from standard input if `file` is `-`. */
export async function* readDocumentFile(file: string): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* file === "-" ? process.stdin : readChunks(file);
  } catch (error) {
    throw new Failure("unavailable", describeReadError(getInputName(file), error));
  }
}

/** Writes a new file that only its owner can read. The file appears only if `write` succeeds. */
export function writePrivateFile<T>(file: string, write: (sink: Sink) => Promise<T>): Promise<T> {
  if (file === "-") throw new Failure("invalid", "--out: name a file; standard output would get unchecked content");
  return streamToNewFile(file, write, { syncEveryBytes: SYNC_EVERY_BYTES }).catch((error: unknown) => {
    if (!isSystemError(error)) throw error;
    const exists = getSystemErrorCode(error) === "EEXIST";
    throw new Failure(
      "unavailable",
      exists ? `${file} exists already; give another --out` : describeWriteError(file, error),
    );
  });
}
