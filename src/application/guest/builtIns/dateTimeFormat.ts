/** The part of `Intl` that date packages need to learn the locale and the time zone. It formats nothing. */
import { describeLack, requireDefaults } from "../corrections/localeOptions.ts";
import { defineGlobals } from "../host.ts";

const NAME = "Intl.DateTimeFormat";

function format(): never {
  throw describeLack(NAME, "formatting");
}

function DateTimeFormat(locales?: unknown, options?: unknown): object {
  requireDefaults(NAME, locales, options);
  const resolved = { locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone: "UTC" };
  return { resolvedOptions: () => ({ ...resolved }), format, formatToParts: format };
}

defineGlobals({ Intl: { DateTimeFormat } });
