/** How the explorer turns an application's entries into columns, CSV and differences. */
import { expect, test } from "vitest";
import { documents } from "../../src/accounts/documents/documents.ts";
import { accounts as accounts1 } from "../../src/accounts/v1/index.ts";
import { accounts, keepRequests } from "../../src/accounts/v2/index.ts";
import { application, collection } from "../../src/application/index.ts";
import { splitCollections } from "../../src/application/libraryCollections.ts";
import { computeColumns, createCsvFormat, type DecimalMark, type Entry } from "../../src/client/columns.ts";
import { isTimestamp, listChangedFields } from "../../src/explorer/application/values.ts";
import { listPartiesYetToApprove } from "../../src/explorer/application/pendingRequests.ts";

function formatCsv(entries: readonly Entry[], keyNames?: readonly string[], mark: DecimalMark = "."): string {
  const { heading, formatRows } = createCsvFormat(entries, keyNames, mark);
  return heading + formatRows(entries);
}

test.each<[unknown[], string]>([
  [[{ key: 1, "key (2)": 2 }], '"key","key (3)","key (2)"'],
  [[{ value: 1 }, "plain"], '"key","value","value (2)"'],
  [[{ a: { b: 1 }, "a.b": 2 }], '"key","a","a.b","a.b (2)"'],
  [[{ "a;=": 1, "a;'=": 2 }], `"key","a;'=","a;'= (2)"`],
])("The CSV of the values %j has unique headings", (values, heading) => {
  const entries = values.map((value, key) => ({ key, value }));
  expect(createCsvFormat(entries, [], ".").heading).toBe(`\ufeff${heading}\r\n`);
});

test("CSV counts each cell that has got an apostrophe once, and no other", () => {
  const entries = [{ key: "a", value: { "=": 'say "a"', due: "2040-01-31", note: "a\n- b\n- c", sum: "1.5" } }];
  const csv = createCsvFormat(entries, [], ",");
  csv.formatRows(entries);
  expect(csv.describeProtectedCells()).toMatch(/^3 cells have/);
  expect(createCsvFormat([{ key: "a", value: "b" }], [], ".").describeProtectedCells()).toBeUndefined();
});

test("CSV has a column for each element of the key and each field, and keeps values that have no fields", () => {
  const entries = [
    { key: ["a", 1], value: { n: -2, text: 'Müller, "Jr"\nline', list: [1] } },
    { key: ["b", 2], value: { toString: true, n: null } },
    { key: ["c", 3], value: "plain" },
  ];
  expect(formatCsv(entries, ["lot"]).split("\r\n")).toEqual([
    '\ufeff"lot","key 2","n","text","list","toString","value"',
    '"a",1,-2,"Müller, ""Jr""\nline","[1]",,',
    '"b",2,,,,true,',
    '"c",3,,,,,"plain"',
    "",
  ]);
});

const FORMULAS = ["=1+1", "+1", "-1+1", "@A1", " =1", "\t=1", "＝1"];
const CONVERTED = ["007", "1e5", "1-2", "12345678901234567890", "TRUE", "'a", "March 1", "SEPT2", "dec-26"];

test.each([...FORMULAS, ...CONVERTED])(
  "A text that a spreadsheet would run or convert gets an apostrophe, also as a key or a heading: %j",
  (text) => {
    const cells = formatCsv([{ key: text, value: { [text]: text } }])
      .slice(1)
      .trim()
      .split(/,|\r\n/);
    expect(cells.map((cell) => cell.startsWith(`"'`))).toEqual([false, true, true, true]);
  },
);

test("CSV has no formula for a spreadsheet that splits at semicolons, and leaves plain amounts and names alone", () => {
  expect(formatCsv([{ key: "May", value: "Market 1" }])).toContain('"May","Market 1"');
  expect(formatCsv([{ key: "1200", value: "a;=1\n @b" }])).toContain(`"1200","a;'=1\n' @b"`);
});

test("Amounts in text are numbers in CSV, with either decimal mark and within an object, but not as keys", () => {
  const entries = [
    {
      key: "1.10",
      value: { a: "19.99", b: "-30", c: "+0.50", d: "123456789012345", e: 1.5, f: { net: "2.5" }, g: "a,=1" },
    },
  ];
  expect(formatCsv(entries)).toContain(
    `"f.net"\r\n"'1.10",19.99,-30,0.50,123456789012345,1.5,"{""net"":""2.5""}","a,=1",2.5\r\n`,
  );
  expect(formatCsv(entries, [], ",")).toContain(
    `"'1.10";19,99;-30;0,50;123456789012345;1,5;"{""net"":""2.5""}";"a,'=1";2,5\r\n`,
  );
});

test("Values that are maps with many names get one column", () => {
  const entries = Array.from({ length: 60 }, (_, at) => ({ key: at, value: { [`name${at}`]: 1 } }));
  expect(computeColumns(entries).map(({ name }) => name)).toEqual(["key", "value"]);
});

test("A difference has only the fields that changed, or the whole of a value without fields", () => {
  expect(listChangedFields({ a: 1, b: [1], c: 1 }, { a: 2, b: [1] })).toEqual([
    { name: "a", before: 1, after: 2 },
    { name: "c", before: 1, after: undefined },
  ]);
  expect(listChangedFields({ a: 1 }, null)).toEqual([{ name: "", before: { a: 1 }, after: null }]);
});

test("A party that has approved is not awaited, unless its approval may count for another party", () => {
  const [north, south, either] = [["north"], ["south"], ["north", "south"]].map((organisations) => ({
    organisations,
    count: 1,
  }));
  const approvedBy = ["north/ann"];
  expect(listPartiesYetToApprove({ parties: [north!, south!], approvedBy })).toEqual([south]);
  expect(listPartiesYetToApprove({ parties: [north!, either!], approvedBy })).toContainEqual(either);
});

test.each([
  "until",
  "at",
  "bidsUntil",
  "priceUpdatedAt",
  "created_at",
  "dueDate",
  "timestampMs",
  "paidOn",
  "validFrom",
  "asOf",
])("A field named %s is a time only if its number can be one", (name) => {
  expect([1.8e12, 5_000, 1.8e15, 1.8e12 + 0.5, "1800000000000"].filter((value) => isTimestamp(value, name))).toEqual([
    1.8e12,
  ]);
});

test("An amount, an id or a duration is no time, although its number could be one", () => {
  const amounts = [
    "",
    "value",
    "cents",
    "issued",
    "due",
    "vat",
    "netVAT",
    "paidToDate",
    "balanceAt",
    "priceAtExpiry",
    "tokensCreated",
  ];
  const others = ["id", "ean", "from", "seat", "mandate", "timeId", "lifetime", "totalTime", "withinMs"];
  expect([...amounts, ...others].filter((name) => isTimestamp(1.8e12, name))).toEqual([]);
});

test("The collections of Cairn's libraries are internal, and an application's own are not, even under their names", () => {
  const start = (name: string) => application("shop", { [name]: collection() });
  for (const [name, made] of Object.entries({
    organisations: start("organisations"),
    operationRequests: start("operationRequests").use(accounts1()),
    documentRecords: start("documentRecords").use(accounts()),
    orders: start("orders")
      .use(accounts({ inbox: true }))
      .use(documents())
      .nextVersion({})
      .use(keepRequests()),
  }))
    expect(splitCollections(made.describe().collections).own).toEqual([name]);
});
