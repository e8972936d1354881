import type { Seed } from "cairn-ledger/client";
import type claims from "../src/pair.ts";

/** Makes Ann the clerk and Bob the approver of each insurer. */
export default (async ({ as, query }) => {
  for (const { name } of await query.listOrganisations()) {
    await as(`${name}-ann`).setRoles({ account: `${name}/ann`, roles: ["admin", "clerk"] });
    await as(`${name}-bob`).setRoles({ account: `${name}/bob`, roles: ["admin", "approver"] });
  }
}) satisfies Seed<typeof claims>;
