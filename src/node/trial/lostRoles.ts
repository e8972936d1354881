/** Finds the roles that accounts or login services hold, and that proposed code does not declare. */
import { z } from "zod";
import { StoredCollection } from "../../application/collection.ts";
import type { Subject } from "../../storage/entries/entryQueries.ts";
import type { LossList } from "./losses.ts";

/** The input of `setRoles` names all roles, in both versions of accounts and in every release. */
const setRolesSchema = z.object({
  properties: z.object({ roles: z.object({ items: z.object({ enum: z.array(z.string()) }) }) }),
});

interface Holder {
  readonly roles?: readonly string[];
}

export function findLostRoles(proposed: Subject, inForce: Subject | undefined, losses: LossList): void {
  const [declared, before] = [listRoles(proposed), inForce && listRoles(inForce)];
  if (declared === undefined || before?.every((role) => declared.includes(role))) return;
  const check = (holder: string, { roles = [] }: Holder = {}): void => {
    for (const role of roles)
      if (!declared.includes(role) && before?.includes(role) !== false)
        losses.add("roles", role, `the role ${role}, which ${holder} holds`);
  };
  for (const [name, account] of new StoredCollection<Holder, string>("namedAccounts", proposed.state).entries())
    check(name, account);
  const organisations = new StoredCollection<{ loginService?: Holder }, string>("organisations", proposed.state);
  for (const [name, { loginService }] of organisations.entries()) check(`the login service of ${name}`, loginService);
}

function listRoles({ application, context }: Subject): string[] | undefined {
  const { operations, collections } = application.describe?.(context.version) ?? {};
  if (collections?.includes("namedAccounts") !== true) return undefined;
  return setRolesSchema.safeParse(operations?.["setRoles"]).data?.properties.roles.items.enum;
}
