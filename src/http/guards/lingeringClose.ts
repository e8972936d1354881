/**
 * Drains the body of a refused request before closing its connection. Most clients read the response only after sending
 * the whole request, so an earlier close would cause a TCP reset and lose the response (RFC 9112, 9.6).
 */
import type { IncomingMessage } from "node:http";
import { Socket } from "node:net";
import type { FastifyInstance } from "fastify";
import { SINGLE_BODY_BYTES } from "../../api/limits.ts";
import { LINGER_IDLE_MS, LINGER_MS } from "../../directory/httpLimits.ts";
import { hasBody } from "../contentNegotiation.ts";
import { awaits100Continue } from "./requestBodies.ts";

/**
 * Installs a hook that reads and discards the rest of a request body that is still arriving when the response is sent.
 */
export function installLingeringClose(app: FastifyInstance): void {
  app.addHook("onSend", (request, reply, _, done) => {
    const { raw } = request;
    const isTooLarge = reply.statusCode === 413;
    if (raw.complete || !hasBody(request)) {
      if (isTooLarge) void reply.removeHeader("connection");
      return done();
    }
    closeAfterDrain(raw);
    if (isTooLarge) void reply.header("connection", "close");
    const readsItself = reply.statusCode === 200 && request.routeOptions.config.declared?.readsWhileAnswering === true;
    if (isTooLarge || readsItself || reply.raw.shouldKeepAlive || awaits100Continue(raw)) done();
    else drainBody(raw, done);
  });
}

/** Half-closes the connection after the response, and keeps reading while the client sends. */
function closeAfterDrain(request: IncomingMessage): void {
  const { socket } = request;
  if (!(socket instanceof Socket)) return; // A request from Fastify's `inject` has no real socket.
  // Overrides the method with which Node.js closes a connection after its last response.
  socket.destroySoon = () => {
    if (request.complete) return Socket.prototype.destroySoon.call(socket);
    socket.end();
    const until = performance.now() + LINGER_MS;
    let read = socket.bytesRead;
    const timer = setInterval(() => {
      if (socket.bytesRead === read || performance.now() > until) socket.destroy();
      read = socket.bytesRead;
    }, LINGER_IDLE_MS).unref();
    socket.once("close", () => clearInterval(timer));
  };
}

/**
 * Drains a body up to the usual size limit or a short timeout, and then calls `done`. A proxy that cannot send its
 * whole body would mark the node as failed.
 */
function drainBody(request: IncomingMessage, done: () => void): void {
  let left = SINGLE_BODY_BYTES;
  const goOn = (): void => {
    clearTimeout(timer);
    request.off("data", count).off("end", goOn).off("close", goOn);
    request.resume();
    done();
  };
  const count = ({ length }: Buffer): void => {
    if ((left -= length) < 0) goOn();
  };
  const timer = setTimeout(goOn, LINGER_IDLE_MS);
  request.on("data", count).once("end", goOn).once("close", goOn);
}
