/** A node whose application has accounts, for the tests of `cairn requests` and `cairn accounts`. */
import { join } from "node:path";
import { afterAll } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { generateNodeKey, writeNodeKey } from "../../../src/directory/keys.ts";
import { openSigner } from "../../../src/directory/signing/signer.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

const order = z.object({ id: z.string(), note: z.string().optional() });
const TWO_ADMINS = { role: "admin", count: 2 } as const;

function defineShop(inbox: boolean) {
  return application("shop", { closed: collection<true>(), paid: collection<string>() })
    .use(accounts({ roles: ["buyer", "treasurer"], inbox }))
    .operation("close", order, allow(), ({ id }, { closed }) => closed.set(id, true))
    .operation(
      "pay",
      order,
      approvedBy(({ id }, { closed }) => (closed.has(id) ? fail("CLOSED", "too late") : TWO_ADMINS)),
      ({ id }, { paid }, { caller }) => (id === "broke" ? fail("NO_FUNDS", "none") : paid.set(id, caller.name)),
    )
    .operation("agree", order, approvedBy([TWO_ADMINS, { organisation: "south" }]), () => "agreed")
    .operation("poll", order, approvedBy([{}, { role: "admin" }, { organisation: "south" }], { atLeast: 2 }), () => 1)
    .operation("open", order, allow(), ({ id }, { closed }) => closed.delete(id))
    .operation(
      "hold",
      order,
      approvedBy(TWO_ADMINS, {
        reserve: ({ id }) => id,
        release: (id, { closed }) => (closed.has(id) ? fail("FROZEN", "the stock is frozen") : undefined),
      }),
      () => "held",
    )
    .operation("spend", order, approvedBy([{ role: "admin" }, { role: "treasurer" }]), () => "spent");
}

/** Starts the node. Ann and Bob administer north, and Sam and Sue south. Call it at the top level of a test file. */
export async function openShop(inbox: boolean) {
  const root = scratchDirectory();
  /** Writes NAME.key. @returns its public key */
  const makeKey = (name: string): string => {
    const key = generateNodeKey();
    writeNodeKey(join(root, `${name}.key`), key);
    return key.publicKey;
  };
  const found = (...names: string[]) => ({
    title: "Ltd",
    admins: Object.fromEntries(names.map((name) => [name, makeKey(name)])),
  });
  const shop = defineShop(inbox);
  const organisations = { north: found("ann", "bob"), south: found("sam", "sue") };
  const node = await startSoleNode(join(root, "node"), shop, { organisations });
  afterAll(() => node.stop());
  const as = (name: string) => node.client.for(shop, { signer: openSigner(join(root, `${name}.key`)) });
  /** Runs a command, whose words are separated by spaces. */
  const cairn = (line: string) => answerOf([...line.split(" "), "--url", node.url], root);
  return {
    root,
    node,
    makeKey,
    as,
    cairn,
    query: node.client.for(shop).query,
    json: async (line: string) => JSON.parse((await cairn(`${line} --json`)).out),
    /** Lets Ann open a request. @returns its id */
    ask: async (operation: "pay" | "agree" | "poll" | "spend" | "hold", id: string, note?: string): Promise<string> =>
      (await as("ann").submit[operation]({ id, ...(note && { note }) })).result.request,
  };
}
