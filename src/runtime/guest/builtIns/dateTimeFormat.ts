/** The part of `Intl` that date packages need to learn the locale, its week and the time zone. It formats nothing. */
import { createUnsupportedError, requireDefaultLocale } from "../corrections/localeOptions.ts";
import { defineGlobals } from "../host.ts";
import { failCallUncatchably } from "../refusals.ts";

const NAME = "Intl.DateTimeFormat";

function format(): never {
  throw createUnsupportedError(NAME, "formatting");
}

/** Runs a function. If it throws, the whole call fails, even if a package catches the error. */
function runWithUncatchableErrors(run: () => void): void {
  try {
    run();
  } catch (error) {
    failCallUncatchably((error as Error).message);
  }
}

function DateTimeFormat(locales?: unknown, options?: { readonly timeZone?: unknown }): object {
  // Make errors uncatchable if a time zone is given. Packages treat such an error as an unknown zone, even for UTC, and
  // continue with invalid dates.
  const run = options?.timeZone === undefined ? (check: () => void) => check() : runWithUncatchableErrors;
  run(() => requireDefaultLocale(NAME, locales, options));
  const resolved = { locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone: "UTC" };
  return { resolvedOptions: () => ({ ...resolved }), format: () => run(format), formatToParts: () => run(format) };
}

/** Without this class, luxon begins the week of every locale on Monday. */
class Locale {
  constructor(tag: unknown, options?: unknown) {
    runWithUncatchableErrors(() => requireDefaultLocale("Intl.Locale", tag, options));
  }

  getWeekInfo(): object {
    return { firstDay: 7, weekend: [6, 7] };
  }
}

defineGlobals({ Intl: { DateTimeFormat, Locale } });
