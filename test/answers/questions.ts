/** The rows of the table of answers: the ways in which a program asks a chain. None knows the situations. */
import { join } from "node:path";
import type { Checkout } from "./checkout.ts";
import type { Situation } from "./situations.ts";

export interface Question {
  readonly name: string;
  /** True if it submits one transaction. */
  readonly isCall: boolean;
  readonly isCommand: boolean;
  /** Asks once, with a client of its own, and resolves with what a program can branch on. */
  ask(situation: Situation): Promise<string>;
}

/** The time limit of the questions that have one. It is longer than the shortest lifetime of a transaction. */
export const LIMIT_MS = 45_000;

const joinWords = (...words: (string | number | boolean | undefined)[]): string =>
  [...new Set(words.filter((word) => word !== undefined))].join(" ");

export async function listQuestions(checkout: Checkout): Promise<Question[]> {
  const [{ CairnClient }, { LightClient }, { readNodeKey }] = await Promise.all(
    ["./client", "./client/light", "./keys"].map((name) => checkout.load(name)),
  );
  const signer = readNodeKey(join(checkout.dir, "ann.key")).value;
  const questions: Question[] = [];
  /** Adds a question without a time limit, and one with it unless `limited` is undefined. */
  const add = (name: string, kind: string, limited: unknown, ask): void => {
    const traits = { isCall: kind.includes("call"), isCommand: kind.includes("command") };
    questions.push({ name, ...traits, ask: (situation) => ask(situation, undefined) });
    if (limited !== undefined)
      questions.push({ name: `${name}, 45 s`, ...traits, ask: (situation) => ask(situation, limited) });
  };

  const byClient = (name: string, kind: string, ask): void =>
    add(name, kind, { timeoutMs: LIMIT_MS }, async (situation: Situation, options = {}) => {
      let stale: string | undefined;
      const onStale = () => void (stale = "and is told STALE");
      const client = new CairnClient(situation.url, { token: situation.token, onStale });
      const app = client.for("shop", { signer });
      try {
        const answer = await ask({ ...situation, client, app, onStale, input: { seat: situation.seat } }, options);
        return joinWords(answer, stale);
      } catch (error) {
        const { nodeCode, applicationCode } = error.details ?? {};
        return joinWords("throws", error.code ?? error.name, nodeCode, applicationCode);
      }
    });
  const describe = ({ status, code, pending }) => joinWords(status, code, pending ? "pending" : undefined);
  byClient("submit", "call", ({ app, input }, how) => app.submit.book(input, how).then(() => "done"));
  byClient("submit, unsigned", "call", ({ client, input }, how) =>
    client
      .for("shop")
      .submit.book(input, how)
      .then(() => "done"),
  );
  byClient("submit until accepted", "call", ({ app, input }, how) =>
    app.submit.book(input, { ...how, wait: "accepted" }).then(() => "accepted"),
  );
  byClient("outcome", "call", ({ app, input }, how) => app.outcome({ book: input }, how).then(describe));
  byClient("prepare and submitMany", "call", async ({ client, app, input }, how) =>
    describe((await client.submitMany([await app.prepare({ book: input }, how)], how))[0]),
  );
  byClient("dryRun", "query", async ({ app, input }, how) => {
    const { ok, error } = await app.dryRun({ book: input }, how);
    return joinWords(ok ? "ok" : "fails", error?.code);
  });
  byClient("query", "query", ({ app, input }, how) => app.query.booked(input, how));
  byClient("query, linearizable", "query", ({ app, input }, how) =>
    app.query.booked(input, { ...how, linearizable: true }),
  );
  byClient("history", "query", ({ app, seat }, how) =>
    app.history("seats", seat, how).then(({ versions }) => versions.length > 0),
  );
  byClient("status", "read", ({ client }, how) => client.status(how).then(() => "answers"));
  byClient("block", "read", ({ client, height }, how) =>
    client.block(height, how).then((block) => (block ? "found" : "none")),
  );
  byClient("transaction", "read", ({ client, id }, how) => client.transaction(id, how).then(describe));
  byClient("events", "read", async ({ app, height }, { timeoutMs: giveUpMs }) => {
    for await (const { name } of app.events({ from: height, giveUpMs })) return name;
    return "ends";
  });
  byClient("proof of a transaction", "read", async ({ genesis, url, token, onStale, id }, how) => {
    const light = await LightClient.open(genesis, [url], { token, onStale, ...how });
    await light.sync();
    await light.transaction(id);
    return "proven";
  });

  const byHttp = (name: string, kind: string, limited: string | undefined, toRequest): void =>
    add(name, kind, limited, async (situation: Situation, limit = "") => {
      const [path, json] = toRequest(situation);
      const type = path.includes("/batch") ? "application/x-ndjson" : "application/json";
      const headers = { authorization: `Bearer ${situation.token}`, "content-type": type };
      const body = json && { method: "POST", body: JSON.stringify(json) };
      const answer = await fetch(situation.url + path + limit, { headers, ...body }).catch(() => undefined);
      if (answer === undefined) return "no connection";
      const { status, error } = await answer.json();
      return joinWords(answer.status, status, error?.code);
    });
  const timeout = `&timeout=${LIMIT_MS}`;
  for (const path of ["/v1/transactions", "/v1/transactions/batch"])
    byHttp(`POST ${path}`, "call", timeout, ({ seat }) => [`${path}?wait=irreversible`, { book: { seat } }]);
  byHttp("POST /v1/query", "query", undefined, ({ seat }) => ["/v1/query/booked", { seat }]);
  byHttp("GET /v1/blocks", "read", undefined, ({ height }) => [`/v1/blocks/${height}`]);
  byHttp("GET /v1/transactions", "read", undefined, ({ id }) => [`/v1/transactions/${id}`]);
  byHttp("GET /health/ready", "read", undefined, () => ["/health/ready"]);

  const byCommand = (name: string, kind: string, limited: string | undefined, toWords): void =>
    add(`cairn ${name}`, `command ${kind}`, limited, async (situation: Situation, limit = "") => {
      const input = JSON.stringify({ seat: situation.seat });
      const line = `${toWords({ ...situation, input })} --token ${situation.token} --json${limit}`;
      const { status, out } = await checkout.run(line);
      const json = /^\s*\{/.test(out) ? JSON.parse(out) : {};
      return joinWords(`exit ${status}`, typeof json.status === "string" ? json.status : undefined, json.error?.code);
    });
  const flag = ` --timeout ${LIMIT_MS / 1_000}s`;
  byCommand("call", "call", flag, ({ url, input }) => `call book ${input} --key ann.key --url ${url}`);
  byCommand("query", "query", undefined, ({ url, input }) => `query booked ${input} --url ${url}`);
  byCommand("tx show", "read", undefined, ({ url, id }) => `tx show ${id} --url ${url}`);
  byCommand("inspect block", "read", undefined, ({ url, height }) => `inspect ${url} block ${height}`);
  byCommand("status", "read", undefined, ({ url }) => `status --url ${url}`);
  byCommand("wait", "read", flag, ({ url }) => `wait --until synced --url ${url}`);
  return questions;
}
