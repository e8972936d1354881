/** `cairn documents attach`, `open`, `status` and `list`. */
import { stat } from "node:fs/promises";
import { basename } from "node:path";
import { isDocument } from "../../accounts/documents/shapes.ts";
import { requireSizeWithinLimit } from "../../client/documents/bodyEncryption.ts";
import type { DocumentRecord, DocumentStatus, OpenOptions } from "../../client/documents/index.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { toPrintable } from "../../system/displayText.ts";
import { formatPercentDone, type ShowProgress, withProgress } from "../backup/progressLine.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseDurationFlag } from "../input.ts";
import { formatFields, print, printError, printJson, printResult } from "../terminal.ts";
import { withDocumentClient } from "./documentClient.ts";
import type { Flags } from "./commands.ts";
import { readDocumentFile, writePrivateFile } from "./files.ts";

export function attachCommand(file: string, flags: Flags["attach"]): Promise<ExitStatus> {
  const { about, to, type } = flags;
  return withDocumentClient(flags, async (documents) => {
    const name = file === "-" ? undefined : basename(file);
    const size = name === undefined ? 0 : ((await stat(file).catch(() => undefined))?.size ?? 0);
    requireSizeWithinLimit(size);
    const reference = await withInterruption((signal) =>
      withProgress((show) => {
        const onProgress = createTransferProgress(show, size);
        return documents.attach(readDocumentFile(file), { about, to, name, type, signal, onProgress });
      }),
    );
    printJson(reference);
    return EXIT.ok;
  });
}

/** Lets SIGINT and SIGTERM abort `work`, so that it can clean up, and then ends the process by that signal. */
async function withInterruption<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interruption = new AbortController();
  const abort = (name: NodeJS.Signals): void => interruption.abort(name);
  process.once("SIGINT", abort).once("SIGTERM", abort);
  try {
    return await work(interruption.signal);
  } finally {
    process.off("SIGINT", abort).off("SIGTERM", abort);
    if (interruption.signal.aborted) process.kill(process.pid, interruption.signal.reason as NodeJS.Signals);
  }
}

export function openCommand(named: string, flags: Flags["open"]): Promise<ExitStatus> {
  const reference = parseStrictJson(named);
  if (!reference.ok && named.startsWith("{")) throw new Failure("invalid", `the reference ${reference.error}`);
  const document = reference.ok && isDocument(reference.value) ? reference.value : { id: named };
  const timeoutMs = flags.timeout === undefined ? undefined : parseDurationFlag("--timeout", flags.timeout, {});
  return withDocumentClient(flags, async (documents) => {
    const opened = await withProgress((show) =>
      writePrivateFile(flags.out, async (sink) => {
        show(() => "waiting for the document");
        const { stream, ...facts } = await documents.open(document, {
          timeoutMs,
          onProgress: createTransferProgress(show),
        });
        for await (const chunk of stream) await sink(chunk);
        return { id: document.id, file: flags.out, ...facts };
      }),
    );
    const suffix = opened.name === undefined ? "" : `; the sender calls it ${toPrintable(opened.name)}`;
    return printResult(flags, opened, ({ file, size }) => `wrote ${file}, ${size} bytes${suffix}`);
  });
}

export function statusCommand(id: string, flags: Flags["status"]): Promise<ExitStatus> {
  const [at, timeoutMs] = [flags.waitFor, parseDurationFlag("--timeout", flags.timeout, {})];
  return withDocumentClient(flags, async (documents) => {
    if (flags.waitErased)
      await withProgress((show) => {
        show(() => "waiting for the holders to confirm the erasure");
        return documents.waitForErasure(id, { at, timeoutMs });
      });
    else if (at !== undefined)
      await withProgress((show) => {
        show(() => `waiting for a copy at ${at.join(", ")}`);
        return documents.waitForCopy(id, { at, timeoutMs });
      });
    return printResult(
      flags,
      await documents.status(id, { copies: true }),
      ({ record, state, copies = [], erasure = [] }) => {
        const holders = [...new Set(copies.map(({ organisation }) => organisation))].sort();
        return formatFields([
          ["state", state],
          ...listDocumentFields(record),
          ["copies", state === "erased" ? describeErasure(erasure) : holders.join(", ") || "none confirmed"],
        ]);
      },
    );
  });
}

function describeErasure(erasure: NonNullable<DocumentStatus["erasure"]>): string {
  const listHolders = (isConfirmed: boolean): string =>
    erasure
      .filter(({ confirmed }) => confirmed === isConfirmed)
      .map(({ organisation, node }) => `${organisation} (${node?.slice(0, 8) ?? "it names no node"})`)
      .join(", ");
  const [confirmed, open] = [listHolders(true), listHolders(false)];
  return open === ""
    ? `erasure confirmed by all named holders: ${confirmed}`
    : `erasure NOT confirmed by ${open}; confirmed by ${confirmed || "none"}`;
}

export function listCommand(flags: Flags["list"]): Promise<ExitStatus> {
  return withDocumentClient(flags, async (documents) => {
    let isEmpty = true;
    for await (const status of documents.list({ state: flags.state })) {
      const { id, state, record } = status;
      print(
        flags.json ? JSON.stringify(status) : `${id}  ${state}  ${record.size} bytes  ${toPrintable(record.about)}`,
      );
      isEmpty = false;
    }
    if (isEmpty && !flags.json)
      printError(flags.state === undefined ? "your organisation has no documents" : `no document is ${flags.state}`);
    return EXIT.ok;
  });
}

export function listDocumentFields({ by, about, recipients, size }: DocumentRecord): [string, string][] {
  return [
    ["by", by],
    ["about", toPrintable(about)],
    ["for", recipients.map(({ organisation }) => organisation).join(", ")],
    ["size", `${size} bytes`],
  ];
}

/**
 * Creates a callback that shows a transfer's progress.
 * @param size total bytes of the stream; 0 if unknown
 */
export function createTransferProgress(show: ShowProgress, size = 0): OpenOptions["onProgress"] {
  return ({ bytes, total = size }) =>
    show(
      (seconds) => `${(bytes / 1e6).toFixed(1)} MB${total > 0 ? `, ${formatPercentDone(bytes, total, seconds)}` : ""}`,
    );
}
