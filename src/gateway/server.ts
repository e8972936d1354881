/** The HTTP routes of a gateway. docs/guides/gateway.md describes them. */
import type { Duplex } from "node:stream";
import Fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import { isHexId, isObject } from "../../base/jsonGuards.ts";
import { NODE_TRANSACTION_BYTES } from "../application/transactionSize.ts";
import { ClientError } from "../client/index.ts";
import type { Certificate } from "../http/tlsCertificate.ts";
import type { Logger } from "../system/logging.ts";
import { type Answer, Problem, STATUS, throwQueryError, toProblem } from "./answers.ts";
import { type Caller, type Callers, requirePermission } from "./callers.ts";
import { type Call, CallSubmitter } from "./calls.ts";
import { type GatewayChain, TIME_LIMIT_MS } from "./chain.ts";
import type { GatewayMonitor } from "./monitor.ts";
import { buildDocument, fetchNodeSchemas } from "./openApi.ts";
import { readIdempotencyKey, readInput } from "./requestParts.ts";
import { listWaitingRequests, readRequest, requireExpectedRequest } from "./requests.ts";

/** Number of one caller's requests that can be under way. */
const CALLER_REQUESTS_MAX = 1_024;
const CONNECTIONS_MAX = 8_192;

export interface GatewayParts {
  readonly application: string;
  readonly chain: GatewayChain;
  readonly callers: Callers;
  readonly monitor: GatewayMonitor;
  readonly log: Logger;
  readonly certificate: Certificate | undefined;
}

/** A request of a known caller. `name` is the variable part of its path. */
interface Asked {
  readonly request: FastifyRequest;
  readonly caller: Caller;
  readonly name: string;
  readonly deadline: number;
}

export function createGatewayServer(parts: GatewayParts): FastifyInstance {
  const { application, chain, callers, monitor, log, certificate } = parts;
  const app = Fastify({
    ...(certificate && { https: certificate }),
    bodyLimit: NODE_TRANSACTION_BYTES,
    requestTimeout: TIME_LIMIT_MS,
    clientErrorHandler: answerUnreadRequest,
  } as object);
  app.server.maxConnections = CONNECTIONS_MAX;
  closeConnectionsOnStop(app);
  // Many programs send JSON under their library's default type. A web page cannot use that, since it has no token.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser("*", { parseAs: "buffer" }, (_, body, done) => done(null, body));

  const send = (reply: FastifyReply, { status, body }: Answer, caller?: Caller): FastifyReply => {
    monitor.countAnswer(caller?.name, status);
    if (status === STATUS.repeat || status === STATUS.underWay) void reply.header("retry-after", "1");
    if (status === STATUS.unauthorized) void reply.header("www-authenticate", "Bearer");
    const type = status < 400 ? "application/json" : "application/problem+json";
    return reply.code(status).type(type).send(JSON.stringify(body));
  };
  const explain = (error: unknown): Answer => {
    if (!(error instanceof Problem || error instanceof ClientError))
      log.write("error", "gateway", "a request has failed", { error: (error as Error).stack ?? String(error) });
    return toProblem(error).answer;
  };
  app.setErrorHandler((error, _, reply) => send(reply, explain(explainHttpError(error))));
  app.setNotFoundHandler((_, reply) => {
    const detail = "use POST /calls/NAME, POST /queries/NAME, /requests or /openapi.json";
    return send(reply, new Problem(STATUS.notFound, "NOT_FOUND", detail).answer);
  });

  const loads = new Map<Caller, number>();
  const serve = (method: "GET" | "POST", url: string, answer: (asked: Asked) => Promise<Answer>): void => {
    const known = new WeakMap<FastifyRequest, Caller>();
    app.route({
      method,
      url,
      // A stranger is refused before its body is read.
      onRequest: (request, _, done) => {
        known.set(request, callers.authenticate(request.headers.authorization));
        done();
      },
      handler: async (request, reply) => {
        const caller = known.get(request) as Caller;
        const load = loads.get(caller) ?? 0;
        if (load >= CALLER_REQUESTS_MAX)
          return send(
            reply,
            new Problem(STATUS.repeat, "BUSY", `${load} requests of this caller are under way`).answer,
            caller,
          );
        loads.set(caller, load + 1);
        const { name = "" } = request.params as { readonly name?: string };
        const answered = await answer({ request, caller, name, deadline: Date.now() + TIME_LIMIT_MS }).catch(explain);
        loads.set(caller, (loads.get(caller) as number) - 1);
        return send(reply, answered, caller);
      },
    });
  };

  const submitter = new CallSubmitter(chain, application);
  const keysUnderWay = new Set<string>();
  const submit = async (call: Call): Promise<Answer> => {
    const { caller, operation, key } = call;
    const owned = `${caller.signer.publicKey} ${key}`;
    if (keysUnderWay.has(owned))
      throw new Problem(
        STATUS.underWay,
        "KEY_UNDER_WAY",
        "a request with this key is under way; repeat this one later",
      );
    keysUnderWay.add(owned);
    const answer = await submitter.submit(call).catch(explain);
    keysUnderWay.delete(owned);
    const { id, code } = answer.body;
    const level = answer.status >= STATUS.repeat ? "warn" : "info";
    log.write(level, "gateway", "answers a call", {
      caller: caller.name,
      operation,
      key,
      status: answer.status,
      id,
      code,
    });
    return answer;
  };
  const readKey = ({ raw }: FastifyRequest): string => readIdempotencyKey(raw.headersDistinct["idempotency-key"]);
  const ok = (body: Answer["body"]): Answer => ({ status: STATUS.done, body });

  serve("POST", "/calls/:name", async ({ request, caller, name: operation, deadline }) => {
    requirePermission(caller, operation);
    const answer = await submit({ caller, operation, key: readKey(request), input: readInput(request.body), deadline });
    const { result } = answer.body;
    // An approval guard wraps the operation's result if the call needs no further approval.
    const {
      status = "executed",
      request: id,
      approvedBy,
      missing,
      result: own,
      ...others
    } = isObject(result) ? result : {};
    const isApproval = status === "executed" && missing === 0 && Array.isArray(approvedBy) && isHexId(id);
    if (!isApproval || Object.keys(others).length > 0) return answer;
    return ok({ ...answer.body, request: id, result: own });
  });
  serve("POST", "/requests/:name/approve", async ({ request, caller, name, deadline }) => {
    const key = readKey(request);
    const expected = readInput(request.body);
    await requireExpectedRequest(chain, { caller, key, request: name, expected }, deadline);
    const answer = await submit({ caller, operation: "approve", key, input: { request: name }, deadline });
    const { result } = answer.body;
    if (!isObject(result)) return answer;
    return ok({ ...answer.body, request: name, result: result["result"] });
  });
  serve("GET", "/requests", async ({ request: { query }, caller, deadline }) =>
    ok(await listWaitingRequests(chain, caller, (query as { readonly after?: unknown }).after, deadline)),
  );
  serve("GET", "/requests/:name", async ({ name, deadline }) => ok(await readRequest(chain, name, deadline)));
  serve("POST", "/queries/:name", async ({ request, name, deadline }) => {
    if (!/^\w+$/.test(name)) throw new Problem(STATUS.refused, "UNKNOWN_QUERY", "the application has no such query");
    return ok({ result: await chain.query(name, readInput(request.body), deadline).catch(throwQueryError) });
  });
  serve("GET", "/openapi.json", async ({ caller }) =>
    ok(buildDocument(application, await fetchNodeSchemas(chain), (name) => caller.mayCall(name))),
  );
  app.get("/metrics", async ({ headers }, reply) => {
    callers.requireMetricsToken(headers.authorization);
    return reply.type(monitor.registry.contentType).send(await monitor.registry.metrics());
  });
  monitor.addHealthRoutes(app);
  return app;
}

/** Ends a connection whose request cannot be read. It may repeat a call that has run, so no status may call it refused. */
function answerUnreadRequest({ code }: NodeJS.ErrnoException, socket: Duplex): void {
  const detail = `the request could not be read (${code}); repeat it with the same key`;
  const body = JSON.stringify(new Problem(STATUS.repeat, "REQUEST_UNREAD", detail).answer.body);
  const head = `HTTP/1.1 ${STATUS.repeat} Service Unavailable\r\ncontent-type: application/problem+json\r\nconnection: close`;
  if (socket.writable) socket.write(`${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  socket.destroy();
}

/** Callers keep their connections open, so a server that stops closes them as soon as it has answered all requests. */
function closeConnectionsOnStop(app: FastifyInstance): void {
  let unanswered = 0;
  let isStopping = false;
  const closeAll = (): void => app.server.closeAllConnections();
  app.server.on("request", (_, response) => {
    unanswered++;
    response.once("close", () => {
      if (--unanswered === 0 && isStopping) closeAll();
    });
  });
  app.addHook("preClose", (done) => {
    isStopping = true;
    // A request whose body never comes gets no more time than any other.
    setTimeout(closeAll, unanswered === 0 ? 0 : TIME_LIMIT_MS).unref();
    done();
  });
}

/** Turns fastify's refusal of a request into a Problem, and returns any other error as it is. */
function explainHttpError(error: unknown): unknown {
  const { statusCode, message } = error as Error & { readonly statusCode?: number };
  if (statusCode === STATUS.tooLarge)
    return new Problem(
      statusCode,
      "BODY_TOO_LARGE",
      `a body can have ${NODE_TRANSACTION_BYTES} bytes; nothing was signed`,
    );
  return statusCode !== undefined && statusCode < 500 ? new Problem(STATUS.refused, "INVALID_REQUEST", message) : error;
}
