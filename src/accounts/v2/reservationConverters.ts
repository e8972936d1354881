/**
 * Converts a reservation to the form of the running version, so that application code never meets an earlier form. The
 * stored value stays as it is, so a fix of a converter applies to all reservations.
 */
import { type CallContext, type DefinedApplication, fail } from "../../application/index.ts";
import { findNonJsonValue } from "../../application/json.ts";
import { findScope } from "../../application/running/operations.ts";
import type { Reservation } from "./state.ts";

type Version = DefinedApplication<{}, {}, {}>;
type Converter = (old: never) => unknown;

const convertersByVersion = new WeakMap<object, ReadonlyMap<string, Converter>>();

/**
 * Converts the reservations of the previous version to the form that `reserve` returns in this one. `release` and the
 * operation get only converted values, also after several upgrades. Give its result to `use`, after the operations. Later
 * versions do not inherit it.
 * @param converters a function for each operation whose reservations change their form or their unit, such as
 *   `payOut: (old: { euros: number }) => ({ cents: 100 * old.euros })`
 */
export function convertReservations<Name extends string>(
  converters: Readonly<Record<Name, (old: never) => {} | null>>,
): <A extends { readonly types: { readonly operations: Readonly<Record<Name, unknown>> } }>(application: A) => A {
  return ((application: Version) => {
    if (application.previous === undefined || convertersByVersion.has(application))
      throw new TypeError("convertReservations belongs after upgradeFrom or nextVersion, once");
    const byOperation = new Map(Object.entries<Converter>(converters));
    for (const [name, convert] of byOperation) {
      if (!hasReserve(application, name))
        throw new TypeError(`convertReservations: ${name} is no operation with reserve`);
      if (typeof convert !== "function") throw new TypeError(`convertReservations: ${name} needs a function`);
    }
    convertersByVersion.set(application, byOperation);
    return application;
  }) as never;
}

/** A hand-written version lacks `findOperation`. */
function hasReserve(application: Partial<Version> | undefined, operation: string): boolean {
  const guard = application?.findOperation?.(operation)?.guard as { rule?: { reserve?: unknown } } | undefined;
  return guard?.rule?.reserve !== undefined;
}

/**
 * Demands a converter from a version that converts entries. A trial would miss a forgotten one, unless a request happens to
 * wait whose release it can compare.
 */
export function findMissingConverter(application: Version, operation: string): string | undefined {
  if (!hasReserve(application.previous, operation) || convertersByVersion.get(application)?.has(operation))
    return undefined;
  return (
    `version ${application.version} converts entries, so it must say what becomes of the reservations of ${operation}. ` +
    `Add .use(convertReservations({ ${operation}: (old) => ... })), and return old if its form and unit stay`
  );
}

/** Applies the converters of all versions after the one that has reserved, up to the running one. */
export function convertReservation(operation: string, { value, version }: Reservation, context: CallContext): unknown {
  if (version === context.version) return value;
  const later: Version[] = [];
  let each = findScope(context).application as Version | undefined;
  for (; each !== undefined && each.version > version; each = each.previous as Version | undefined) later.unshift(each);
  return later.reduce((old, application) => {
    const convert = convertersByVersion.get(application)?.get(operation);
    if (convert === undefined) return old;
    const subject = `${operation}: the result of convertReservations in version ${application.version}`;
    const converted = convert(old as never);
    const lost = converted === undefined ? " is undefined" : findNonJsonValue(converted);
    return lost === undefined ? converted : fail("NOT_JSON", subject + lost);
  }, value);
}
