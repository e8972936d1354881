import { expect, test } from "vitest";
import { cliErrorOf } from "../../src/cli/client.ts";
import { CairnClient } from "../../src/client/index.ts";
import { VirtualTime } from "../client/virtual.ts";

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
  const error = await time.run(clientFailingWith(code, time).status().catch(cliErrorOf));
  expect(error.message).toContain(advice);
});

test("A transaction that was not sent because no node is reachable gets the advice on how to reach one", async () => {
  const time = new VirtualTime();
  const submitted = clientFailingWith("ECONNREFUSED", time).submit({ put: { key: "a", value: "b" } });
  const error = await time.run(submitted.catch(cliErrorOf));
  expect(error.message).toContain("is the node running?");
});
