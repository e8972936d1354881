/** The part of `Intl` that date packages need to learn the locale and the time zone. It formats nothing. */
import { createUnsupportedError, requireDefaultLocale } from "../corrections/localeOptions.ts";
import { defineGlobals } from "../host.ts";

const NAME = "Intl.DateTimeFormat";

function format(): never {
  throw createUnsupportedError(NAME, "formatting");
}

function DateTimeFormat(locales?: unknown, options?: unknown): object {
  requireDefaultLocale(NAME, locales, options);
  const resolved = { locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone: "UTC" };
  return { resolvedOptions: () => ({ ...resolved }), format, formatToParts: format };
}

defineGlobals({ Intl: { DateTimeFormat } });
