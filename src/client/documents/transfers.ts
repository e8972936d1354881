/** Uploads and downloads the encrypted files of documents in parts, so that a retry repeats only one part. */
import { toHex } from "../../../base/bytes.ts";
import { sha256, sha256Parts } from "../../../base/hash.ts";
import { countFileParts } from "../../../chain/documents/fileChunks.ts";
import { type FileReference, PART_BYTES } from "../../../chain/documents/records.ts";
import { isObject } from "../../../base/jsonGuards.ts";
import { untilAborted } from "../request/timeLimit.ts";
import { DocumentError } from "./errors.ts";
import { type Holder, type DocumentNodePool, RESPONSE_TIMEOUT_MS } from "./documentNodePool.ts";
import { type Chunks, splitIntoParts, readStream } from "./streams.ts";

const PARTS_IN_FLIGHT_MAX = 4;
/** A part that takes longer shows a link on which a full window would use more than half of a request's time. */
const SLOW_PART_MS = RESPONSE_TIMEOUT_MS / PARTS_IN_FLIGHT_MAX / 2;

interface Upload {
  readonly holder: Holder;
  /** Returns the document's id. It is called after the last part, because a new id depends on the whole content. */
  readonly getDocumentId: () => string;
  readonly signal: AbortSignal | undefined;
  readonly onSent?: (bytes: number) => void;
}

/** Uploads a file. The first failure ends the upload, and asks the node to delete its parts. */
export async function uploadFile(
  pool: DocumentNodePool,
  file: Chunks,
  { holder, getDocumentId, signal, onSent }: Upload,
): Promise<FileReference & { id: string }> {
  const { platform } = pool.caller;
  const name = toHex(platform.randomBytes(16));
  const ended = new AbortController();
  const request = { scope: "upload", signal: signal ? AbortSignal.any([signal, ended.signal]) : ended.signal };
  const post = (path: string, body: Uint8Array | string): Promise<Record<string, unknown>> =>
    pool.requestJson({ ...request, path: `/uploads/${name}${path}`, body }, isObject, holder);
  const hashes: Uint8Array[] = [];
  const inFlight: Promise<void>[] = [];
  const epochs = new Set<unknown>();
  let [bytes, window] = [0, 1];
  const sendPart = async (part: Uint8Array): Promise<void> => {
    const begunAt = platform.now();
    const { epoch } = await post(`/parts/${hashes.push(sha256(part))}`, part);
    if (epochs.add(epoch).size > 1)
      throw new DocumentError(
        "UPLOAD_INVALID",
        "the node has lost the upload, by a restart or after a long pause; upload the file again",
      );
    window = platform.now() - begunAt > SLOW_PART_MS ? 1 : PARTS_IN_FLIGHT_MAX;
    bytes += part.length;
    onSent?.(bytes);
  };
  const sendParts = async (): Promise<void> => {
    for await (const part of splitIntoParts(file, PART_BYTES)) {
      while (inFlight.length >= window) await inFlight.shift();
      if (ended.signal.aborted) return;
      inFlight.push(sendPart(part).catch((error: unknown) => ended.abort(error)));
    }
    await Promise.all(inFlight);
  };
  try {
    await untilAborted(sendParts(), ended.signal);
    ended.signal.throwIfAborted();
    const uploaded = { id: getDocumentId(), root: toHex(sha256Parts(hashes)), bytes };
    await post("", JSON.stringify(uploaded));
    return uploaded;
  } catch (error) {
    ended.abort();
    if (hashes.length > 0) await pool.abandonUpload(holder, name);
    throw error;
  }
}

/** Downloads a file part by part. After a failure, retries the same part from the next node that stores the file. */
export async function* downloadFile(
  pool: DocumentNodePool,
  id: string,
  file: FileReference,
  signal: AbortSignal | undefined,
  from = 1,
): Chunks {
  let connection = new AbortController();
  let source: { readonly holder: Holder; readonly parts: Chunks } | undefined;
  const connect = async (holder: Holder, part: number): Promise<Chunks> => {
    const request = { path: `/${id}/files/${file.root}?from=${part}`, scope: id, signal };
    const { body } = await pool.send(holder, request, connection.signal);
    return splitIntoParts(readStream(body ?? new Blob([]).stream()), PART_BYTES);
  };
  const readPart = async (holder: Holder, part: number): Promise<Uint8Array> => {
    try {
      source ??= { holder, parts: await connect(holder, part) };
      const { value } = await pool.awaitDataWithTimeout(source.holder, source.parts.next(), signal);
      if (value?.length === Math.min(PART_BYTES, file.bytes - (part - 1) * PART_BYTES)) return value;
      throw new DocumentError("UNREACHABLE", `${source.holder.entry.url} has sent a file of another length`);
    } catch (error) {
      connection.abort();
      [connection, source] = [new AbortController(), undefined];
      throw error;
    }
  };
  try {
    for (let part = from; part <= countFileParts(file.bytes); part++)
      yield await pool.retryWithFailover((holder) => readPart(holder, part), signal);
  } finally {
    connection.abort();
  }
}

export async function downloadFirstPart(
  pool: DocumentNodePool,
  id: string,
  file: FileReference,
  signal: AbortSignal | undefined,
): Promise<Uint8Array> {
  for await (const part of downloadFile(pool, id, file, signal)) return part;
  return new Uint8Array();
}
