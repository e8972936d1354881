/** The part of private documents in `cairn backup`, and `cairn documents prune`. */
import { join } from "node:path";
import { documentBackupRoute } from "../../api/documents/routes.ts";
import { readDocumentState } from "../../application/documents/documentState.ts";
import { type CheckedDocuments, checkDocuments } from "../../backup/backupDocuments.ts";
import type { DocumentSource } from "../../backup/documentSource.ts";
import { call } from "../../client/call.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import { NODE_FILES, readWithoutKey } from "../../directory/directory.ts";
import { readPublicKey } from "../../directory/keys.ts";
import { describeNaming } from "../../node/documents/holderSteps.ts";
import { StateReader, stateReader } from "../../storage/derived/stateDatabase.ts";
import { locateDocuments } from "../../storage/documents/folder.ts";
import { type Pruned, pruneDocuments } from "../../storage/documents/pruneDocuments.ts";
import { acquireLock } from "../../storage/lock.ts";
import { StorageError } from "../../storage/types.ts";
import type { Flags } from "../documents/commands.ts";
import { CliError, EXIT, type ExitStatus, orThrow, throwWriteError } from "../error.ts";
import { printResult } from "../terminal.ts";
import { withProgress } from "./progressLine.ts";
import { fetchBytes } from "./snapshot.ts";

export function openUrlDocuments(client: CairnClient, url: string, token: string | undefined): DocumentSource {
  return {
    list: (after) =>
      call(client, documentBackupRoute, { query: { after } }).catch((error: unknown) => {
        const status = error instanceof ClientError ? error.details.httpStatus : undefined;
        if (status !== 401 && status !== 403) throw error;
        throw new Error("they need a token that may operate; give it as --token, or back up the node's directory");
      }),
    async *read({ id, root }) {
      yield* await fetchBytes(url, `/v1/documents/backup/${id}/${root}`, token === undefined ? {} : { token });
    },
  };
}

/** @param dir a new node that gets the files */
export function checkWithProgress(folder: string, dir?: string): Promise<CheckedDocuments | undefined> {
  return withProgress((show) =>
    checkDocuments(folder, dir, (count) => show(() => `checking documents: ${count} files`)),
  );
}

/** Lists what a restored node needs before it serves its documents. */
export function describeHolderSteps(
  organisations: readonly string[],
  key: string,
  isPrivate: boolean,
  hasPeers: boolean,
): string {
  const steps = [
    ...(isPrivate ? [`admit it on a producer: cairn followers admit PRODUCER_DIR ${key} --name restored`] : []),
    ...(hasPeers ? [] : ["put a producer's address into p2p.peers of its config.toml"]),
    ...organisations.map((name) => describeNaming(name, [key])),
  ];
  const note = "That call replaces the organisation's list, so add the keys of its other holders.";
  return ["Before it serves its documents:", ...steps.map((step) => `  - ${step}`), note].join("\n");
}

export async function documentsPruneCommand(dir: string, flags: Flags["prune"]): Promise<ExitStatus> {
  const deleted = flags.confirm === true;
  const pruned = await pruneDirectory(dir, deleted).catch((error: unknown) => {
    if (error instanceof StorageError && error.code === "LOCKED")
      throw new CliError(EXIT.unreachable, `a node runs in ${dir}; stop it first`);
    return throwWriteError(dir, error);
  });
  return printResult(flags, { ...pruned, deleted }, () => {
    const { holdsFor, organisations, documents, bytes, unknown } = pruned;
    const holds = `${dir} holds documents for ${holdsFor.join(", ") || "no organisation"}`;
    if (documents + organisations.length === 0) return `${holds}; there is nothing to prune`;
    const lines = [holds, `${deleted ? "deleted" : "would delete"} ${documents} other documents, ${bytes} bytes`];
    if (organisations.length > 0) lines.push(`former organisations, whose uploads go too: ${organisations.join(", ")}`);
    if (unknown > 0) lines.push(`this node's state does not name ${unknown} of the documents, so it may be behind`);
    if (!deleted) lines.push("Check that another node holds them, and run this command with --confirm");
    return lines.join("\n");
  });
}

async function pruneDirectory(dir: string, isConfirmed: boolean): Promise<Pruned & { readonly holdsFor: string[] }> {
  const { config, genesis } = orThrow(readWithoutKey(dir, { environment: process.env }));
  const self = orThrow(readPublicKey(join(dir, NODE_FILES.key)));
  const agreed = config.documents?.organisations ?? [];
  const lock = acquireLock(dir);
  let database: StateReader | undefined;
  try {
    database = StateReader.open(dir, genesis.chainId);
    const state = readDocumentState(stateReader(database));
    const holdsFor = (agreed.includes("*") ? state.listOrganisations() : agreed).filter((name) =>
      state.listNodes(name).includes(self),
    );
    return { holdsFor, ...(await pruneDocuments(locateDocuments(dir), state, holdsFor, isConfirmed)) };
  } finally {
    database?.close();
    lock.release();
  }
}
