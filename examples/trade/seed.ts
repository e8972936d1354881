import { appendFileSync } from "node:fs";
import type { Seed } from "cairn-ledger/client";
import { newEncryptionKey } from "cairn-ledger/client/sealed";
import type trade from "./src/application.ts";

/** Gives each organisation an encryption key and a trader, and the bidders some money. Real organisations do this apart. */
export default (async ({ as, keyOf }) => {
  for (const organisation of ["seller", "buyer", "rival", "bank"]) {
    const [ann, bob] = [as(`${organisation}-ann`), as(`${organisation}-bob`)];
    const { identity, encryptionKey } = await newEncryptionKey();
    appendFileSync(`${organisation}.agekey`, `${identity}\n`, { mode: 0o600 });
    await bob.approve({ request: (await ann.setEncryptionKey({ encryptionKey })).result.request });
    await ann.addAccount({ name: "trader", roles: ["trader"], key: keyOf(`${organisation}-trader`) });
  }
  const [ann, bob] = [as("bank-ann"), as("bank-bob")];
  await ann.setRoles({ account: "bank/ann", roles: ["admin", "treasurer"] });
  await bob.setRoles({ account: "bank/bob", roles: ["admin", "treasurer"] });
  for (const to of ["buyer", "rival"])
    await bob.approve({ request: (await ann.mint({ to, amount: "1000000" })).result.request });
}) satisfies Seed<typeof trade>;
