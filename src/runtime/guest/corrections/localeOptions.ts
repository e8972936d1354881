/** Rejects locale and time zone arguments, which the runtime has no data for and would silently ignore. */
import { failCallUncatchably } from "../refusals.ts";

/** Throws unless the arguments ask for the defaults of `en-US` in UTC. */
export function requireDefaultLocale(what: string, locales: unknown, options: unknown): void {
  const { timeZone = "UTC", ...others } = Object(options) as Readonly<Record<string, unknown>>;
  if (typeof timeZone !== "string" || !/^(?:Etc\/)?(?:UTC|GMT)$/i.test(timeZone))
    failCallUncatchably(
      `${what} lacks the time zone ${String(timeZone)} in isolated code; use a package with zone data, such as moment-timezone`,
    );
  const [locale = "en"] = [locales].flat();
  const option = Object.keys(others).find((name) => others[name] !== undefined);
  const lacked = /^en(?:-US)?$/i.test(String(locale)) ? option && `option ${option}` : `locale ${String(locale)}`;
  if (lacked !== undefined) throw createUnsupportedError(what, `the ${lacked}`);
}

export function createUnsupportedError(what: string, lacked: string): RangeError {
  return new RangeError(`${what} lacks ${lacked} in isolated code; do that in the client, or with a package`);
}
