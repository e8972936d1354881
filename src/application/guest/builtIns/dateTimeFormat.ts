/** The part of `Intl` that date packages need to learn the locale, its week and the time zone. It formats nothing. */
import { createUnsupportedError, requireDefaultLocale } from "../corrections/localeOptions.ts";
import { defineGlobals } from "../host.ts";
import { refuseCall } from "../refusals.ts";

const NAME = "Intl.DateTimeFormat";

function format(): never {
  throw createUnsupportedError(NAME, "formatting");
}

/** Runs a function, and makes its error one that fails the call even if a package catches it. */
function runOrRefuse(run: () => void): void {
  try {
    run();
  } catch (error) {
    refuseCall((error as Error).message);
  }
}

function DateTimeFormat(locales?: unknown, options?: { readonly timeZone?: unknown }): object {
  // Packages take an error about a time zone, even UTC, for an unknown zone, and go on with invalid dates.
  const run = options?.timeZone === undefined ? (check: () => void) => check() : runOrRefuse;
  run(() => requireDefaultLocale(NAME, locales, options));
  const resolved = { locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone: "UTC" };
  return { resolvedOptions: () => ({ ...resolved }), format: () => run(format), formatToParts: () => run(format) };
}

/** Without this class, luxon begins the week of every locale on Monday. */
class Locale {
  constructor(tag: unknown, options?: unknown) {
    runOrRefuse(() => requireDefaultLocale("Intl.Locale", tag, options));
  }

  getWeekInfo(): object {
    return { firstDay: 7, weekend: [6, 7] };
  }
}

defineGlobals({ Intl: { DateTimeFormat, Locale } });
