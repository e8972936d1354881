/** Everyday uses of common packages. `docs/reference/packages.md` lists them. */

export interface Sample {
  readonly name: string;
  /** Imports, and other top-level statements. */
  readonly head: string;
  /** An expression that gives the result of Node.js. */
  readonly use: string;
  /** An expression that fails, and the words for it in the manual. */
  readonly lacks?: readonly [expression: string, words: string];
}

const XML = `'<a:Invoice xmlns:a="urn:a"><Line id="1">K&#228;se &amp; Brot</Line><Line id="2"><![CDATA[<12.50>]]></Line></a:Invoice>'`;
const CSV = String.raw`'name;amount\r\n"Müller; ""A""";12.50\r\nB;-3'`;

export const SAMPLES: Readonly<Record<string, readonly Sample[]>> = {
  dates: [
    {
      name: "moment",
      head: 'import plainMoment from "moment";',
      use: '[plainMoment("31.01.", "DD.MM.").add(1, "month"), plainMoment("2026-01-01").fromNow()]',
    },
    {
      name: "moment-timezone",
      head: 'import moment from "moment-timezone";',
      use: '[moment().tz("Asia/Kolkata").format(), ...["2026-03-29 02:30", "2026-10-25 02:30", "2060-07-01 17:00"].map((text) => moment.tz(text, "Europe/Berlin").add(1, "month"))]',
    },
    {
      name: "date-fns",
      head: 'import { parse } from "date-fns/parse"; import { isPast } from "date-fns/isPast";',
      use: '[parse("31.01.2026", "dd.MM.yyyy", new Date()), parse("31.02.2026", "dd.MM.yyyy", new Date()), isPast("2027-01-01")]',
    },
    {
      name: "dayjs",
      head: 'import dayjs from "dayjs"; import formats from "dayjs/plugin/customParseFormat.js"; import utc from "dayjs/plugin/utc.js"; import zones from "dayjs/plugin/timezone.js"; dayjs.extend(formats).extend(utc).extend(zones);',
      use: '[dayjs("31.01.2026", "DD.MM.YYYY").add(1, "month").format(), dayjs().diff("2020-01-01", "day"), dayjs.utc().year()]',
      lacks: ['dayjs().tz("Europe/Berlin")', "for named time zones"],
    },
    {
      name: "luxon",
      head: 'import { DateTime } from "luxon";',
      use: '[DateTime.fromISO("2026-01-31").plus({ months: 1 }).toISO(), DateTime.fromFormat("31.01.2026", "dd.MM.yyyy").weekNumber, DateTime.now().setZone("UTC+2").toFormat("d MMMM yyyy HH:mm"), DateTime.fromISO("2027-01-03").startOf("week", { useLocaleWeeks: true }), DateTime.fromISO("2027-01-03").localWeekNumber]',
      lacks: ['DateTime.now().setZone("Europe/Berlin")', "for named time zones"],
    },
    {
      name: "@js-joda/core",
      head: 'import { LocalDate, ZoneId } from "@js-joda/core";',
      use: '[LocalDate.parse("2026-01-31").plusMonths(1), LocalDate.parse("2020-02-29").until(LocalDate.now())]',
    },
    {
      name: "@js-joda/timezone",
      head: 'import "@js-joda/timezone";',
      use: 'LocalDate.parse("2026-07-01").atTime(17, 0).atZone(ZoneId.of("Europe/Berlin")).toInstant()',
    },
  ],
  money: [
    {
      name: "decimal.js",
      head: 'import Decimal from "decimal.js";',
      use: '[new Decimal("1.035").pow("2.5"), new Decimal(0.1).plus(0.2).toFixed(2)]',
    },
    {
      name: "big.js",
      head: 'import Big from "big.js";',
      use: '[Big("19.99").times("1.19").round(2, Big.roundHalfEven), Big(1).div(3)]',
    },
    {
      name: "bignumber.js",
      head: 'import BigNumber from "bignumber.js";',
      use: '[BigNumber("1234567.895").toFormat(2), BigNumber(2).sqrt()]',
    },
    {
      name: "dinero.js",
      head: 'import { allocate, dinero, EUR, toDecimal } from "dinero.js";',
      use: "allocate(dinero({ amount: 100, currency: EUR }), [1, 1, 1]).map((each) => toDecimal(each))",
    },
    {
      name: "currency.js",
      head: 'import currency from "currency.js";',
      use: 'currency("1,234.57").distribute(3).map((each) => each.format())',
    },
  ],
  schemas: [
    {
      name: "zod",
      head: 'import { z } from "zod";',
      use: '[{ on: "2026-02-30" }, { on: "2026-02-28" }].map((each) => z.object({ on: z.iso.date(), at: z.number().default(Date.now) }).safeParse(each))',
    },
    {
      name: "valibot",
      head: 'import * as v from "valibot";',
      use: '["a@b.example", "a@"].map((each) => v.safeParse(v.pipe(v.string(), v.email()), each))',
    },
    {
      name: "ajv",
      head: 'import Ajv from "ajv"; const isLine = new Ajv().compile({ type: "object", required: ["count"], properties: { count: { type: "integer", minimum: 1 } } });',
      use: "[isLine({ count: 1 }), isLine({ count: 0 }), isLine.errors]",
    },
    {
      name: "yup",
      head: 'import * as yup from "yup";',
      use: '[yup.object({ on: yup.date(), count: yup.number() }).validateSync({ on: "2026-01-31", count: "2" }), yup.string().email().isValidSync("a@")]',
      lacks: ['yup.string()["~standard"].validate("a")', "as an input schema; use `validateSync`"],
    },
  ],
  ids: [
    {
      name: "ibantools",
      head: 'import { isValidBIC, validateIBAN } from "ibantools";',
      use: '[validateIBAN("DE89370400440532013000"), validateIBAN("DE88370400440532013000"), isValidBIC("COBADEFFXXX")]',
    },
    {
      name: "validator",
      head: 'import validator from "validator";',
      use: '[validator.isEAN("4006381333931"), validator.isVAT("DE123456789", "DE"), validator.isDate("2026-01-00"), validator.isAfter("2027-01-01")]',
    },
    { name: "uuid", head: 'import * as uuid from "uuid";', use: '[uuid.v5("a", uuid.v5.URL), uuid.validate("a")]' },
  ],
  XML: [
    {
      name: "fast-xml-parser",
      head: 'import { XMLParser } from "fast-xml-parser";',
      use: `new XMLParser({ ignoreAttributes: false }).parse(${XML})`,
    },
    {
      name: "@xmldom/xmldom",
      head: 'import { DOMParser } from "@xmldom/xmldom";',
      use: `((root) => [root.namespaceURI, root.textContent, String(root)])(new DOMParser().parseFromString(${XML}, "text/xml").documentElement)`,
    },
  ],
  CSV: [
    {
      name: "papaparse",
      head: 'import Papa from "papaparse";',
      use: `Papa.unparse(Papa.parse(${CSV}, { header: true, dynamicTyping: true }).data)`,
    },
    {
      name: "csv-parse",
      head: 'import { parse as parseCsv } from "csv-parse/sync";',
      use: `parseCsv(${CSV}, { columns: true, delimiter: ";", cast: true })`,
    },
  ],
  signatures: [
    {
      name: "@noble/hashes",
      head: 'import { keccak_256 } from "@noble/hashes/sha3.js";',
      use: 'keccak_256(new TextEncoder().encode("Käse")).join()',
    },
    {
      name: "@noble/curves",
      head: 'import { ed25519 } from "@noble/curves/ed25519.js";',
      use: 'ed25519.verify(...["46d5fec10e67447c0800e381135ec564686118fe15b0f845d87985d2aee19844a4cb681a792746831e4710d3a74b8374d48c00e9f0642e8eab6ebcc79f997e0f", "01", "6cc93226fa34150cc930c1b46860a9da46f6d432561753771f8519f5c7286594"].map((hex) => Buffer.from(hex, "hex")))',
    },
    { name: "tweetnacl", head: 'import nacl from "tweetnacl";', use: "nacl.hash(new Uint8Array(3)).join()" },
  ],
  lists: [
    {
      name: "lodash",
      head: 'import _ from "lodash";',
      use: '[_.partial(_.add, 1)(2), _.now(), _.uniq(_.range(300)).length, _.cloneDeep({ on: new Date(5) }), _.orderBy([{ a: 1 }, { a: 2 }], "a", "desc"), _.template("<%= a %>")({ a: 1 })]',
    },
  ],
};
