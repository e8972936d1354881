import type { Seed } from "cairn-ledger/client";
import type claims from "../src/pair.ts";

/** Makes Ann the clerk and Bob the approver of each insurer. */
export default (async ({ as, query }) => {
  for (const { name } of await query.listOrganisations()) {
    const [ann, bob] = [as(`${name}-ann`), as(`${name}-bob`)];
    await bob.setRoles({ account: `${name}/ann`, roles: ["admin", "clerk"] });
    for (const admin of [ann, bob]) await admin.setRoles({ account: `${name}/bob`, roles: ["admin", "approver"] });
  }
}) satisfies Seed<typeof claims>;
