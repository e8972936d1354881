/** `/v1/documents`: uploads, downloads and backups of private documents. */
import { Readable } from "node:stream";
import type { FastifyInstance, FastifyReply } from "fastify";
import { PART_BYTES, UPLOAD_CHECK_FILES_MAX } from "../../../chain/documents/records.ts";
import {
  checkUploadsRoute,
  discardUploadRoute,
  documentBackupFileRoute,
  documentBackupRoute,
  documentFileRoute,
  documentNodeRoute,
  documentStatusRoute,
  finishUploadRoute,
  listDocumentsRoute,
  listUploadsRoute,
  uploadPartRoute,
} from "../../api/documents/routes.ts";
import { BYTES_TYPE } from "../../api/schemas.ts";
import type { DocumentService, Download } from "../../node/documents/documentService.ts";
import {
  formatConfigSetupHint,
  formatRegisterNodesHint,
  LOAD_BALANCER_HINT,
} from "../../node/documents/storageSetupHints.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";
import { detachBody } from "../guards/requestBodies.ts";
import { splitBuffer } from "../json/blockJson.ts";
import { serveRoute } from "../serve.ts";

const ACCOUNT = "cairn-account";
/** Memory reserved for a document download: three chunks, namely the first, the one being sent, and the next. */
const DOWNLOAD_BYTES = 3 * PART_BYTES;

export function addDocumentRoutes(app: FastifyInstance, { api, answers }: HttpContext): void {
  const requireService = (reply: FastifyReply): DocumentService => {
    void reply.header("cache-control", "no-store");
    const service = api.documents?.();
    if (service !== undefined) return service;
    const steps = `${formatConfigSetupHint("ORGANISATION")}. Unless they have, ${formatRegisterNodesHint("ORGANISATION", [api.status().node.key])}`;
    throw createHttpError(
      "NOT_A_HOLDER",
      `this node holds no documents. ${LOAD_BALANCER_HINT}. Ask a node that holds them, or ${steps}`,
    );
  };
  const sendFile = async (reply: FastifyReply, open: () => Promise<Download>): Promise<FastifyReply> => {
    answers.reserve(reply, DOWNLOAD_BYTES);
    const { bytes, parts } = await open();
    const chunks = reply.request.method === "HEAD" ? [] : splitIntoChunks(parts);
    return reply.type(BYTES_TYPE).header("content-length", bytes).send(Readable.from(chunks));
  };

  serveRoute(app, documentNodeRoute, (_, reply) => {
    void reply.header("cache-control", "no-store");
    const organisations = api.documents?.()?.listOrganisations() ?? [];
    return { node: api.status().node.key, chainId: api.chainId, time: api.now(), organisations };
  });
  serveRoute(app, uploadPartRoute, async (request, reply) => {
    const { headers, params } = request;
    const data = detachBody(request);
    if (!Buffer.isBuffer(data) || data.length === 0) throw createHttpError("UPLOAD_INVALID", "the part is empty");
    return { epoch: await requireService(reply).uploadPart(headers[ACCOUNT], params.upload, params.part, data) };
  });
  serveRoute(app, finishUploadRoute, async ({ headers, params, body }, reply) => {
    const { data: file } = finishUploadRoute.bodies!["application/json"].schema.safeParse(body);
    if (file === undefined)
      throw createHttpError("UPLOAD_INVALID", "the body must be JSON with the file's id, root and bytes");
    await requireService(reply).finishUpload(headers[ACCOUNT], params.upload, file);
    return {};
  });
  serveRoute(app, listUploadsRoute, ({ headers, query }, reply) =>
    requireService(reply).listUploads(headers[ACCOUNT], query.after ?? ""),
  );
  serveRoute(app, discardUploadRoute, async ({ headers, params }, reply) => ({
    discarded: await requireService(reply).discardUpload(headers[ACCOUNT], params.upload),
  }));
  serveRoute(app, checkUploadsRoute, ({ body }, reply) => {
    const { data } = checkUploadsRoute.bodies!["application/json"].schema.safeParse(body);
    const expected = `JSON with up to ${UPLOAD_CHECK_FILES_MAX} files, each with id, root and by`;
    if (data === undefined) throw createHttpError("UPLOAD_INVALID", `the body must be ${expected}`);
    return requireService(reply).checkUploads(data.files);
  });
  serveRoute(app, listDocumentsRoute, ({ headers, query }, reply) =>
    requireService(reply).list(headers[ACCOUNT], query.after, query.state),
  );
  serveRoute(app, documentStatusRoute, ({ headers, params, query }, reply) =>
    requireService(reply).readStatus(headers[ACCOUNT], params.id, query.copies),
  );
  serveRoute(app, documentFileRoute, ({ headers, params, query }, reply) =>
    sendFile(reply, () => requireService(reply).download(headers[ACCOUNT], params.id, params.root, query.from)),
  );
  serveRoute(app, documentBackupRoute, (request, reply) => requireService(reply).listForBackup(request.query.after));
  serveRoute(app, documentBackupFileRoute, (request, reply) =>
    sendFile(reply, () => requireService(reply).downloadForBackup(request.params.id, request.params.root)),
  );
}

/** Splits a download into small writes, so that the server can tell a slow reader from a stalled reader. */
async function* splitIntoChunks(parts: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer, void, undefined> {
  for await (const { buffer, byteOffset, length } of parts) yield* splitBuffer(Buffer.from(buffer, byteOffset, length));
}
