/**
 * Finds the guards of a version that are missing, or weaker than their author can have meant. Defining them throws nothing,
 * because stored and frozen versions have to load.
 */
import type { VersionDefinition } from "./versionDefinition.ts";

/** Returns a message that names all mistakes and their remedies; undefined if there are none. */
export function describeGuardMistakes({
  application,
  operations,
  migrate,
  converters,
}: VersionDefinition): string | undefined {
  const { name, signerAccounts } = application;
  if (signerAccounts === undefined) return undefined;
  const all = [...operations];
  const mistakes = all.flatMap(([operation, { guard }]) => (guard?.mistake ? `in ${operation}, ${guard.mistake}` : []));
  if (migrate && (converters === undefined || Object.keys(converters).length > 0))
    for (const [operation, { guard }] of all) {
      const mistake = guard?.findConversionMistake?.(application as never, operation);
      if (mistake !== undefined) mistakes.push(mistake);
    }
  const unguarded = all.flatMap(([operation, { guard }]) => (guard === undefined ? operation : []));
  if (unguarded.length > 0)
    mistakes.push(
      `${name} has accounts, but everybody could call these operations, even without a signature: ${unguarded.join(", ")}. ` +
        'Give each a guard after its schema, such as allow("buyer"). A public one takes anybody, from cairn-ledger/application',
    );
  const counted = new Set(all.flatMap(([, { guard }]) => guard?.countedRoles ?? []));
  const unprotected = [...counted].filter((role) => signerAccounts.needsProtection?.(role));
  if (unprotected.length > 0)
    mistakes.push(
      `in ${name}, one administrator could add accounts with these roles, and give all approvals: ${unprotected.join(", ")}. ` +
        "List them in the option protectedRoles of accounts, or move from cairn-ledger/accounts/v1 to v2",
    );
  return mistakes.length > 0 ? mistakes.join(". Also, ") : undefined;
}
