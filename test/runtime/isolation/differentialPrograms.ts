/**
 * Draws small programs whose results ECMAScript defines exactly. A grammar lists the forms of each kind of expression,
 * separated by ` ; `. In a form, `#kind` stands for an expression of that kind.
 */
import * as fc from "fast-check";

const SEPARATOR = /\s;\s/;

const quote = (value: string): string => JSON.stringify(value);
const oneOf = (list: string): fc.Arbitrary<string> =>
  fc.constantFrom(...list.split(SEPARATOR).map((each) => each.trim()));
const listOf = (item: fc.Arbitrary<string>, maxLength: number, separator = ""): fc.Arbitrary<string> =>
  fc.array(item, { maxLength, size: "max" }).map((items) => items.join(separator));

const word = listOf(
  fc.constantFrom(...Array.from('aabbAB01 ,.-_$&"\\\n\t\0äÄßÿµ€İıΣςǅ\u0301\u2028\ufeff🧀𐐀'), "\ud83e", "\udc00"),
  6,
);
/** The runtime changes its way of storing a text above 512, 1,024 and 8,192 characters. */
const longText = fc
  .tuple(
    word,
    fc.constantFrom(511, 512, 513, 600, 1_024, 1_025, 1_100, 2_100, 8_200),
    oneOf("x ; 0 ; ab ; ä ; €"),
    word,
  )
  .map(([start, length, fill, end]) => `${quote(start)}.padEnd(${length}, ${quote(fill)}).concat(${quote(end)})`);
const double = fc.oneof(
  fc.double().map((value) => (Object.is(value, -0) ? "-0" : String(value))),
  fc.tuple(fc.integer({ min: -99_999, max: 99_999 }), fc.integer({ min: -8, max: 22 })).map((parts) => parts.join("e")),
  fc.integer({ min: -300, max: 300 }).map((value) => String(value / 8)),
  oneOf(`0 ; -0 ; 1 ; -1 ; NaN ; Infinity ; -Infinity ; 0.49999999999999994 ; 1.005 ; 2147483647 ; 2147483648 ;
    -2147483648 ; -2147483649 ; 4294967295 ; 4294967296 ; 4503599627370495.5 ; 9007199254740991 ; 9007199254740992 ;
    9223372036854775808 ; -9223372036854775808 ; 1e21 ; 1e-7 ; 5e-324`),
);
/** The runtime stores a BigInt in words of 32 bits, so most of these lie near a power of two. */
const bigInt = fc.oneof(
  fc.bigInt({ min: -300n, max: 300n }),
  fc.bigInt(),
  fc
    .tuple(fc.constantFrom(1n, -1n), fc.constantFrom(31n, 32n, 53n, 63n, 64n, 96n, 127n, 1_024n), fc.bigInt(-2n, 2n))
    .map(([sign, bits, offset]) => sign * 2n ** bits + offset),
);
const digits = listOf(fc.constantFrom(...Array.from("00123456789")), 25);
const numeral = fc
  .oneof(
    fc.tuple(
      oneOf('"" ; "-" ; "+" ; " "').map(JSON.parse),
      digits,
      fc.constantFrom("", "."),
      digits,
      fc.constantFrom("", "e5", "E-320", "e+308"),
    ),
    fc.array(fc.constantFrom(...Array.from("0019.eE+-_ \n\u00a0\ufeff\0nfx"), "0x", "0b", "0o", "Infinity"), {
      maxLength: 5,
    }),
  )
  .map((parts) => quote(parts.join("")));
const jsonText = fc
  .oneof(
    fc.json({ stringUnit: "binary", maxDepth: 3 }),
    listOf(
      oneOf(
        String.raw`{ ; } ; [ ; ] ; , ; : ; " ; "a" ; "1" ; "__proto__" ; "\u00e4\ud800" ; \ ; \u ; - ; 0 ; 1 ; . ;
    e ; 1e400 ; true ; null ; ' ; /`,
      ),
      5,
    ),
  )
  .map(quote);

/** Dates as databases, mail programs and people write them. The runtime also takes some that Node.js refuses. */
const dateText = fc
  .tuple(
    fc.date({ min: new Date("1900-01-01"), max: new Date("2200-01-01"), noInvalidDate: true }),
    fc.constantFrom(
      "Y-M-DT",
      "Y-M-D ",
      "Y/M/D ",
      "M/D/Y ",
      "M/D/Y, ",
      "W, D N Y ",
      "W N D Y ",
      "N D, Y ",
      "D N Y ",
      "D-N-Y ",
      "Y.M.D ",
      "D.M.Y ",
      "M-D-Y ",
      "M/D/y ",
      "D-N-y ",
      "N D y ",
      "Y N D ",
      "Y-N-D ",
      "N Y ",
      "Y-M ",
    ),
    fc.constantFrom(
      "",
      "h:m",
      "h:m:s",
      "h:m:s.5",
      "h:m:s.123",
      "h:m:s.123456",
      "9:m PM",
      "9:mpm",
      "24:00",
      "h:m:s.1234567891",
      "12:m:s am",
    ),
    fc.constantFrom(
      "",
      "Z",
      "+01:00",
      "-05:00",
      "-0330",
      "+0545",
      "-07",
      "+02",
      " +0100",
      " -0800",
      " -05:00",
      " GMT",
      " UTC",
      " GMT-0700",
      " GMT+0200 (CEST)",
      " UTC-5",
      " EST",
    ),
  )
  .map(([date, day, time, zone]) => {
    const [W, D, N, Y, h, m, s] = date.toUTCString().split(/[ ,:]+/);
    const fields: Record<string, unknown> = { W, D, N, Y, h, m, s, y: Y?.slice(2), M: date.toISOString().slice(5, 7) };
    const layout = time === "" ? day.replace(/T$|,? $/, "") : day + time;
    return layout.replace(/[WDNYy]|(?<![Pap])[Mhms]/g, (name) => String(fields[name])) + (time && zone);
  })
  .filter((text) => !Number.isNaN(Date.parse(text)));

/** The kinds of expressions that are drawn without a grammar. `a` and `b` are the two texts of a program. */
const LEAVES: Readonly<Record<string, fc.Arbitrary<string>>> = {
  text: fc.oneof({ weight: 5, arbitrary: oneOf("a ; a ; b") }, word.map(quote)),
  word: word.map(quote),
  index: fc.oneof(
    fc.integer({ min: -4, max: 9 }).map(String),
    oneOf("1 ; 512 ; 513 ; -513 ; 1025 ; undefined ; 1.5 ; NaN ; Infinity ; -Infinity"),
  ),
  period: oneOf("2 ; 3 ; 5"),
  size: oneOf("40 ; 300 ; 513 ; 1025"),
  small: fc.integer({ min: 0, max: 24 }).map(String),
  bits: oneOf("0 ; 1 ; 8 ; 31 ; 32 ; 33 ; 63 ; 64 ; 65 ; 128"),
  radix: fc.integer({ min: 2, max: 36 }).map(String),
  number: double,
  bigInt: bigInt.map((value) => `${value}n`),
  numeral,
  jsonText,
  value: fc.oneof(oneOf("a ; b ; undefined ; null ; true ; 0 ; -0 ; 1 ; 2 ; 1n ; NaN ; '1' ; ''"), double),
  list: fc.oneof(
    oneOf("[] ; [a, b, a] ; [1, , 2] ; [3, 1, 2, 10]"),
    listOf(double, 6, ",").map((items) => `[${items}]`),
  ),
  set: oneOf("new Set() ; new Set([a, b]) ; new Set([1, 2, 3]) ; new Set([3, 0.5, 1])"),
  map: oneOf("new Map() ; new Map([[a, 1], [b, 2]]) ; new Map([[1, a], [0, b]])"),
  object: oneOf("{} ; { [a]: 1, [b]: 2 } ; { b: 1, 2: a, 1: b, '-1': 0, 4294967294: 0, 4294967295: 0 }"),
  typed: oneOf("Uint8Array.of(1, 255, 0, 7, 7) ; Float64Array.of(0.5, -0, NaN, 0, -2)"),
  Typed: oneOf(
    `Int8Array ; Uint8Array ; Uint8ClampedArray ; Int16Array ; Uint16Array ; Int32Array ; Uint32Array ;
    Float16Array ; Float32Array ; Float64Array`,
  ),
  pattern: oneOf(
    String.raw`/a/ ; /b+/g ; /(\w)\1$/ ; /[^x0ab]/gu ; /^.|.$/gms ; /ä|σ/gi ; /(?<first>\S)\s/dg ; /\p{Lu}/gv ;
    /\b/g ; /(?<=0)\D/g ; /./y`,
  ),
  replacement: oneOf(String.raw`"" ; "$&$&" ; "$1-$2$01$10" ; "$<first>$$" ; "$" ; (...all) => all.length`),
  atom: oneOf(
    String.raw`"a" ; "b" ; "A" ; "ä" ; "ß" ; "σ" ; "🧀" ; "." ; "\\d" ; "\\w" ; "\\W" ; "\\s" ; "\\S" ; "[ab]" ;
    "[^a]" ; "[^]" ; "[a-ÿ]" ; "[^\\W0]" ; "\\p{L}" ; "\\P{Ll}" ; "\\1"`,
  ),
  quantifier: oneOf('"*" ; "+" ; "?" ; "*?" ; "+?" ; "??" ; "{2}" ; "{0,2}" ; "{1,}?"'),
  source: oneOf(String.raw`"a" ; "b" ; "." ; "^" ; "$" ; "\\b" ; "\\B"`),
  flags: oneOf('"" ; "g" ; "gi" ; "gu" ; "giu" ; "gv" ; "gms" ; "gy" ; "dg"'),
  // V8 departs from the standard by finding empty matches within a surrogate pair.
  subject: listOf(fc.constantFrom(...Array.from("aaaaabbbAB0 _\näÄßẞſKσΣς€")), 8).map(quote),
  statement:
    oneOf(`seen.push(() => [i, k]); ; seen.push(() => [i, k]); ; seen.push(() => k++); ; seen.push(i++); ; k += i; ;
    yield k; ;
    if (turn()) continue; ; if (turn()) break; ; if (turn()) continue outer; ; if (turn()) throw n; ;
    if (turn() && n > 9) return;`),
  dateText: dateText.map(quote),
  time: fc.oneof(fc.integer({ min: -3e12, max: 5e12 }), fc.integer({ min: -8.7e15, max: 8.7e15 })).map(String),
  field: fc.oneof(
    fc.integer({ min: -70, max: 70 }).map(String),
    oneOf("2026 ; 1900 ; 99 ; 100 ; 1.9 ; -0.5 ; NaN ; undefined ; 1e9"),
  ),
};

const COMPARISONS = "== != === !== < <= > >=".split(" ");
const compare = (left: string, right: string): string =>
  COMPARISONS.map((each) => `#${left} ${each} #${right}`).join(" ; ");
const combine = (kind: string, operators: string): string =>
  operators
    .split(" ")
    .map((each) => `#${kind} ${each} #${kind}`)
    .join(" ; ");
const call = (receiver: string, names: string, given = ""): string =>
  names
    .split(" ")
    .map((each) => `${receiver}.${each}(${given})`)
    .join(" ; ");

const GRAMMAR: Readonly<Record<string, string>> = {
  same: `a ; flat(a) ; joined(a, 1) ; joined(a, #index || 2) ; sliced(a) ; widened(a) ; named(a) ; appended(a, #size) ;
    prepended(a, #size) ; joined(widened(a), 2) ; named(a.slice(0, -1)) + a.slice(-1) ; b`,
  text: `#same ; #same ; #text + #text ; #text + #value ; \`\${#text}:\${#value}\` ; sliced(#text) ;
    appended(#text, #size) ; prepended(#text, #size) ; ${call("#text", "slice substring substr", "#index, #index")} ;
    #text.concat(#text, #value) ; #text.repeat(2) ;
    ${call("#text", "trim trimStart trimEnd toUpperCase toLowerCase toWellFormed normalize")} ;
    #text.normalize("NFKD") ; ${call("#text", "padStart padEnd", "#size, #text")} ; #text.replace(#text, #text) ;
    #text.replaceAll(#word, #replacement) ; #text.replace(#pattern, #replacement) ; #text.replace(/,|a$/, #text) ;
    #list.join(#text)`,
  number: `${combine("number", "+ - * / % & | ^ << >> >>>")} ; -#number ; ~#number ; Number(#bigInt) ;
    Number(#numeral) ; parseFloat(#numeral) ; parseInt(#numeral.slice(0, 9), #radix) ; parseInt(#numeral) ;
    ${call("Math", "round floor ceil trunc sign abs sqrt fround f16round clz32", "#number")} ;
    ${call("Math", "min max imul", "#number, #number")} ; ((n) => ++n)(#number) ; ((n) => (n--, n))(#number) ;
    ((n) => { let sum = n; sum += #number; return sum; })(#number)`,
  bigInt: `${combine("bigInt", "+ - * / % & | ^")} ; -#bigInt ; ~#bigInt ; #bigInt << BigInt(#bits) ;
    #bigInt >> BigInt(#bits) ; #bigInt << -BigInt(#bits) ; #bigInt ** BigInt(#small % 4) ; BigInt(Math.trunc(#number)) ;
    ${call("BigInt", "asIntN asUintN", "#bits, #bigInt")} ; ((n) => ++n)(#bigInt) ; ((n) => (n--, n))(#bigInt)`,
  value: "#same ; #text ; #number ; #bigInt",
  list: `[#value, #value, #value] ; [#same, #same, #same] ; [...#set] ; [...#typed] ; #list.concat(#list, #value) ;
    #list.slice(#index, #index) ; ${call("#list", "toSorted sort toReversed reverse flat")} ;
    #list.toSpliced(#index, #index, #value) ; #list.with(#index, #value) ; #list.fill(#value, #index, #index) ;
    #list.copyWithin(#index, #index, #index) ; #list.flatMap((each, at) => at % 2 ? [each, at] : each) ;
    #list.filter((each) => each != #value) ; #list.values().drop(#small % 3).take(#small).toArray() ;
    Object.keys(#object) ; #text.split(#word, 9) ; #text.split(#pattern, 9)`,
  set: `new Set(#list) ; #set.add(#value) ;
    ${call("#set", "union intersection difference symmetricDifference", "#set")} ; #set.union(#map) ;
    new Set(#map.keys())`,
  map: `new Map(#list.entries().map(([at, each]) => [each, at])) ; #map.set(#value, #value) ;
    Map.groupBy(#list, (each) => each) ; new Map(Object.entries(#object))`,
  object: `{ [#text]: #value, [#value]: #list } ; { ...#object, ...#object } ; { ...#word, ...#list } ; count(#list) ;
    Object.fromEntries(#map) ; Object.groupBy(#list, (each) => each) ; Object.assign(#object, #word) ;
    (({ [#text]: _, ...rest }) => rest)(#object)`,
  typed: `#Typed.of(#number, #number, #number) ; new #Typed(#typed) ;
    ${call("#typed", "slice subarray", "#index, #index")} ; ${call("#typed", "sort toSorted reverse toReversed")} ;
    #typed.fill(#number, #index, #index) ; #typed.copyWithin(#index, #index, #index) ; #typed.with(#index, #number) ;
    #typed.map((each) => each * #number) ; #typed.toSorted((x, y) => (y || 0) - (x || 0))`,
  source: `#atom ; #atom + #quantifier ; #source + #source ; #source + #source + #source ; #source + "|" + #source ;
    "(" + #source + ")" ; "(" + #source + ")" + #quantifier ; "(?:" + #source + ")" + #quantifier ;
    "(?=" + #source + ")" ; "(?!" + #source + ")" ; "(?<=" + #source + ")" ; "(?<!" + #source + ")"`,
  block: "{ #statement #statement } ; { let k = n++; seen.push(() => k); #statement #statement }",
  statement: `#block ; if (turn()) #block else #block ; for (let i = 0; i < 3 && n++ < 60; i++) #block ;
    for (let i = 0; seen.push(() => i), i++ < 2 && n++ < 60;) #block ;
    for (let i = 0; i < 2 && n++ < 60; seen.push(() => i), i++) #block ; for (let [i, k = n] of [[1], [2, 3]]) #block ;
    for (let k in [7, 8]) #block ; for (let i of counted()) #block ; while (turn() && n < 60) #block ;
    do #block while (turn() && n < 60); ; try #block catch (k) { seen.push(() => k); #statement } ;
    try #block catch #block ; try #block finally #block ;
    switch (n++ % 3) { case 0: #statement default: #block case 1: #statement } ;
    { function read() { return [i, k]; } seen.push(read); #statement } ;
    { class Own { static at = n++; static read = () => Own.at; } seen.push(Own.read); #statement } ;
    { using held = { [Symbol.dispose]: () => seen.push(k) }; #statement }`,

  statements: `trace(function* (seen, counted) { let n = 0, i = 0, k = 0; const turn = () => n++ % #period > 0;
    outer: for (const round of [1, 2, 3]) try #block catch #block })`,
  texts: `#text ; ${compare("same", "same")} ; ${compare("text", "value")} ; Object.is(#same, #same) ;
    [#same] == #same ; ((text) => { switch (text) { case b: return 1; case #same: return 2; } })(#same) ;
    new Set([#same, #same, #same]).size ; new Map([[#same, 1]]).get(#same) ; count([#same, #same, #same]) ;
    #same in { [#same]: 1 } ; Symbol.for(#same) === Symbol.for(#same) ;
    ${call("[b, #same]", "includes indexOf lastIndexOf", "#same")} ; [#text, #same, #text].sort() ;
    ${call("#text", "includes indexOf lastIndexOf startsWith endsWith", "#text, #index")} ;
    ${call("#text", "at charAt charCodeAt codePointAt", "#index")} ; #text[#index] ; #text.length ; !#text ;
    #text.isWellFormed() ; [...#text].slice(-3) ; #text.split(#text, 9) ; #text.match(#pattern)?.slice(0, 9) ;
    #pattern.exec(#text) ; #text.search(#pattern) ; new RegExp(RegExp.escape(#text)).test(#same) ; Number(#text) ;
    parseFloat(#text) ; BigInt(#text) ; decodeURIComponent(encodeURIComponent(#text)) ; escape(#text) ;
    String(new Error(#text))`,
  patterns: `#subject.matchAll(new RegExp(#source, #flags)).toArray() ;
    new RegExp(#source, #flags).exec(#subject)?.indices ; #subject.split(new RegExp(#source, #flags)) ;
    #subject.replace(new RegExp(#source, #flags), #replacement) ;
    after(new RegExp(#source, #flags), (it) => [it.test(#subject), it.lastIndex])`,
  collections: `#list ; #set ; #map ; #object ; #typed ;
    ${call("#list", "includes indexOf lastIndexOf", "#value, #index")} ;
    ${call("#typed", "includes indexOf lastIndexOf", "#number, #index")} ; #list.at(#index) ; #typed.at(#index) ;
    #typed.join() ; ${call("#list", "find findIndex findLast findLastIndex some every", "(each) => each > #value")} ;
    ${call("#set", "isSubsetOf isSupersetOf isDisjointFrom", "#set")} ; #set.has(#value) ; #map.get(#value) ;
    after(#set, (it) => it.delete(#value)) ;
    after(#map, (it) => [it.delete(#value), it.getOrInsert(#value, 1), it.getOrInsertComputed(#value, (key) => key)]) ;
    after(#object, (it) => delete it[#value]) ;
    after(#list, (it) => [it.splice(#index, #index, #value), it.shift(), it.unshift(#value),
      it.pop(), it.push(#value), (it.length = #small)]) ;
    after(#set, (it) => it.forEach((each) => typeof each === "number" && it.delete(each) && it.add(String(each)))) ;
    after(#typed, (it) => it.set(it.subarray(#index), #small % 3)) ;
    ${call("Uint8Array.from(#typed)", "toHex toBase64")} ; BigInt64Array.of(#bigInt, #bigInt).sort() ;
    BigUint64Array.of(#bigInt, #bigInt).sort()`,
  numbers: `#number ; #bigInt ; ${compare("bigInt", "number")} ; ${compare("number", "bigInt")} ;
    ${compare("bigInt", "bigInt")} ; ${compare("bigInt", "numeral")} ; ${compare("number", "numeral")} ;
    ((n) => [n < Number(n), n == Number(n), n > Number(n)])(#bigInt) ;
    ((n) => [n < joined(String(n + 1n).padStart(600), 1), joined(String(n).padStart(600), 1) >= n])(#bigInt) ;
    ${call("#number", "toFixed toExponential toPrecision", "#small")} ; #number.toExponential() ;
    #number.toLocaleString("en-US") ; (#number | 0).toString(#radix) ; #bigInt.toString(#radix) ; BigInt(#numeral) ;
    Number(#numeral) ; parseFloat(#numeral) ; Number(sliced(#numeral.padStart(1100))) ;
    ${call("Number", "isInteger isSafeInteger", "#number")} ; new Set([#bigInt, #bigInt, #number, #number]) ;
    count([#number, #bigInt])`,
  // V8 departs from the standard by ending an indentation at a zero character.
  json: `JSON.parse(#jsonText) ; JSON.parse(sliced(#jsonText.padStart(1100))) ;
    JSON.parse(joined(#jsonText.padEnd(600), 1)) ; JSON.stringify(JSON.parse(#jsonText), null, #index) ;
    JSON.parse(#jsonText, (key, value, { source }) => key === "1" ? undefined : source ?? value) ;
    JSON.parse(#numeral) ; JSON.stringify(#text) ; JSON.stringify(#number) ; JSON.parse(JSON.stringify(#object)) ;
    JSON.stringify([#list, #typed, #set], null, #text.replaceAll("\\0", "")) ;
    JSON.stringify(#object, [#same, #value, #same]) ;
    JSON.stringify(#object, (key, value) => typeof value === "bigint" ? JSON.rawJSON(value) : value) ;
    JSON.stringify({ [#same]: { toJSON: (key) => key == #same } })`,
  dates: `Date.parse(#dateText) ; +new Date(#dateText) ; Date.UTC(#field, #field, #field, #field, #field) ;
    +new Date(#field, #field, #field) ;
    ${call("new Date(#time)", "toJSON toUTCString toDateString getDay getFullYear getMonth getDate getHours")} ;
    ${call("new Date(#time)", "setFullYear setMonth setUTCDate setHours setUTCMinutes setSeconds", "#field, #field")} ;
    Date.parse(new Date(#time).toISOString())`,
};

const STATEMENTS = new Set(["statement", "block"]);

const expressions = new Map<string, fc.Arbitrary<string>>();

/** Draws an expression whose forms nest at most `depth` deep, unless its kind has no leaves. */
function drawExpression(kind: string, depth: number): fc.Arbitrary<string> {
  return expressions.getOrInsertComputed(`${kind} ${depth}`, () => {
    const [leaf, forms] = [LEAVES[kind], GRAMMAR[kind]];
    if (leaf !== undefined && (forms === undefined || depth <= 0)) return leaf;
    if (forms === undefined) throw new RangeError(`the grammar has no kind ${kind}`);
    const filled = fc.oneof(...forms.split(SEPARATOR).map((form) => fillForm(form.trim(), depth - 1)));
    return leaf === undefined ? filled : fc.oneof({ withCrossShrink: true }, leaf, { weight: 2, arbitrary: filled });
  });
}

function fillForm(form: string, depth: number): fc.Arbitrary<string> {
  const drawPart = (kind: string) =>
    drawExpression(kind, depth).map((each) => (STATEMENTS.has(kind) ? each : `(${each})`));
  const parts = form.split(/#(\w+)/).map((part, at) => (at % 2 === 0 ? fc.constant(part) : drawPart(part)));
  return fc.tuple(...parts).map((all) => all.join(""));
}

export const SUBJECTS = ["texts", "patterns", "collections", "numbers", "json", "dates", "statements"] as const;
export type Subject = (typeof SUBJECTS)[number];

/** Draws a program for `evaluators.ts`, whose functions it can call. */
export function drawProgram(subject: Subject): fc.Arbitrary<string> {
  const text = fc.oneof(word.map(quote), longText, longText);
  return fc
    .tuple(text, text, drawExpression(subject, subject === "statements" ? 7 : 4))
    .map(([a, b, result]) => `const a = ${a}, b = ${b}; (${result})`);
}
