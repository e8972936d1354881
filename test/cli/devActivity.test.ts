/** `cairn dev` prints the endings of requests, and keeps quiet about calls that have ended none. */
import { stripVTControlCharacters } from "node:util";
import { expect, test, vi } from "vitest";
import { printActivity } from "../../src/cli/run/devActivity.ts";

test("The activity of a development chain tells of endings and failed releases in words", async () => {
  using write = vi.spyOn(process.stdout, "write").mockImplementation(() => true);
  const request = "a".repeat(64);
  const call = (kind: string, name: string, receipt: object) => ({
    kind: "transaction",
    operations: [{ "cairn.requests": { kind, name } }],
    receipt,
  });
  const ended = { request, operation: "pay", requester: "north/ann", status: "expired", reason: "DEADLINE_PASSED" };
  await printActivity(undefined, [
    call("expiry", "north", { ok: true }),
    call("expiry", "north", { ok: true, events: [{ requestEnded: ended }] }),
    call("release", request, { ok: false }),
  ]);
  expect(write.mock.calls.map(([line]) => stripVTControlCharacters(String(line)).trimEnd())).toEqual([
    `ended  pay will not run: its request has expired, with the reason DEADLINE_PASSED (request ${request})`,
    `failed to release the reservation of request ${request} {"ok":false}`,
  ]);
});
