import { expect, test, vi } from "vitest";
import { RestoreError } from "../../consensus/replica/restoreState.ts";
import { LinkError } from "../../net/link/error.ts";
import { FileDamaged } from "../../src/backup/backupFolder.ts";
import { EXIT_BY_KIND, throwWriteError, toFailure } from "../../src/cli/error.ts";
import { CairnClient, ClientError } from "../../src/client/index.ts";
import { AuditError } from "../../src/inspect/replay/resumableAudit.ts";
import { SnapshotError } from "../../src/snapshot/snapshotFile.ts";
import { toStorageError } from "../../src/storage/errors.ts";
import { StorageError } from "../../src/storage/types.ts";
import { Failure } from "../../src/system/failure.ts";
import { describeReadError } from "../../src/system/systemError.ts";
import { VirtualTime } from "../client/virtual.ts";

test.each([
  [new AuditError("why"), 1],
  [new FileDamaged("why"), 1],
  [new SnapshotError("why"), 1],
  [new Failure("refused", "why"), 1],
  [new Failure("invalid", "why"), 2],
  [new Failure("unavailable", "why"), 3],
  [new LinkError("LISTEN_FAILED", "why"), 3],
  [new RestoreError("REPLAY_DIFFERS", 1, "why"), 3],
  [new StorageError("LOCKED", "lock", "why"), 3],
])("A command that throws %s ends with that message and the status %i", (error, status) => {
  const { kind, message } = toFailure(error);
  expect([EXIT_BY_KIND[kind], message]).toEqual([status, "why"]);
});

test("An error is reported as it is, although two resources then fail to close", () => {
  const failToClose = (first: Error): unknown => {
    try {
      using resources = new DisposableStack();
      for (const name of ["one", "two"]) resources.defer(() => expect.unreachable(`${name} does not close`));
      throw first;
    } catch (error) {
      return error;
    }
  };
  const locked = new StorageError("LOCKED", "lock", "why");
  expect(toFailure(failToClose(locked))).toMatchObject({ kind: "unavailable", message: "why" });
  expect(toStorageError(failToClose(locked), "lock", "lock")).toBe(locked);
  const denied = Object.assign(new Error("denied"), { code: "EACCES", syscall: "open" });
  expect(() => throwWriteError("a", failToClose(denied))).toThrow("a cannot be written: permission denied");
  expect(describeReadError("a", failToClose(denied))).toBe("a cannot be read: permission denied");
  expect(describeReadError("a", failToClose(new Error("why")))).toBe("a cannot be read: why");
});

test("An unexpected error counts as a bug", () => {
  expect(toFailure(new TypeError("why"))).toBeUndefined();
});

/** A client whose connections all fail with this code of Node.js, in words that give no hint. */
function clientFailingWith(code, time) {
  const fetch = () =>
    Promise.reject(new TypeError("fetch failed", { cause: Object.assign(new Error("so"), { code }) }));
  const platform = { fetch, now: () => time.now, sleep: (ms, signal) => time.sleep(ms, signal) };
  return new CairnClient("http://a", { platform });
}

test.each([
  ["ECONNREFUSED", "is the node running?"],
  ["ECONNRESET", "its HTTP port is usually the next one"],
  ["UND_ERR_SOCKET", "needs https://"],
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "NODE_EXTRA_CA_CERTS"],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", "NODE_EXTRA_CA_CERTS"],
  ["ERR_TLS_CERT_ALTNAME_INVALID", "use a host in the URL that the node's certificate names"],
  ["CERT_HAS_EXPIRED", "renew the node's certificate"],
])("A command that cannot reach its node advises by the system's code %s", async (code, advice) => {
  const time = new VirtualTime();
  const error = await time.run(clientFailingWith(code, time).status().catch(toFailure));
  expect(error.message).toContain(advice);
});

test("A transaction that was not sent because no node is reachable gets the advice on how to reach one", async () => {
  const time = new VirtualTime();
  const submitted = clientFailingWith("ECONNREFUSED", time).submit({ put: { key: "a", value: "b" } });
  const error = await time.run(submitted.catch(toFailure));
  expect(error.message).toContain("is the node running?");
});

test("A command that cannot connect says how to use the proxy of the environment", () => {
  const error = new ClientError("UNREACHABLE", "cannot reach it", { systemCode: "ENOTFOUND" });
  vi.stubEnv("HTTPS_PROXY", "http://127.0.0.1:1").stubEnv("NODE_USE_ENV_PROXY", undefined);
  const message = toFailure(error)?.message;
  vi.unstubAllEnvs();
  expect(message).toContain("set NODE_USE_ENV_PROXY=1");
});
