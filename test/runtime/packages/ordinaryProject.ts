/** A workspace whose application has every usual form of import, and TypeScript that is more than types. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { type Files, write } from "../sandbox/written.ts";

const FILES = {
  "base.json": '{ /* A comment. */ "compilerOptions": { "paths": { "@/*": ["./app/src/*"] }, } }',
  "app/tsconfig.json": '{ "extends": "../base", "include": ["src"] }',
  "app/package.json": '{"type":"commonjs","imports":{"#*":"./src/*.js"},"cairn":{"application":"./src/main.ts"}}',
  "app/src/main.ts": `import { application, StateOf } from "cairn-ledger-client/application";
import { one, Row } from "./one"; import { two } from "./two.js"; import { three } from "./folder";
import { Kind, Money, Rates } from "@/kinds"; import { two as again } from "#two"; import { Declared } from "@/declared";
import data, { four } from "./data.json"; import * as all from "@/data.json"; import { Size } from "shared";
import { Missing } from "only-types"; import { unused } from "./effect";
const any = { "~standard": { version: 1, vendor: "none", validate: (value: Row | Declared | Missing) => ({ value }) } };
export default application("odd", {}).operation("it", any, (input, _: StateOf<{}>) =>
  input ? new Money(1).fail() : [one, two, again, three, four, data.four, all.four, Kind[1], new Money(Rates.vat).cents, Size.Big]);`,
  "app/src/one.ts": "interface Row {} const one = <number>1; export { one, Row };",
  "app/src/two.ts": "export const two = 2;",
  "app/src/folder/index.ts": "export const three: number[] = [];",
  "app/src/effect.ts": 'import { three } from "./folder"; export const unused = three.push(3);',
  "app/src/declared.d.ts": "export interface Declared {}",
  "app/src/data.json": '{ "four": 4 }',
  "app/src/kinds.ts": `export enum Kind { Open, Closed }
export namespace Rates { export const vat = 19; }
export class Money {
  fail = () => { throw new RangeError("in line 4"); };
  constructor(readonly cents: number) {}
}`,
  "shared/package.json": '{"name":"shared","version":"1.0.0","exports":"./index.ts"}',
  "shared/index.ts": 'export * from "./size";',
  "shared/size.ts": 'export const enum Size { Big = "big" }',
};

/** The result of the operation `it`. */
export const RESULT = [1, 2, 2, [3], 4, 4, 4, "Closed", 19, "big"];

/** Returns the folder of the application. Its package `shared` is a link, or else an installed copy. */
export function writeOrdinaryProject(dir: string, changes: Files = {}, isLinked = true): string {
  const place = (path: string): string => (isLinked ? path : path.replace(/^shared/, "node_modules/shared"));
  const files = Object.entries({ ...FILES, ...changes }).map(([path, text]) => [place(path), text]);
  const root = write(dir, Object.fromEntries(files));
  mkdirSync(join(root, "app/node_modules"), { recursive: true });
  if (isLinked) symlinkSync(join(root, "shared"), join(root, "app/node_modules/shared"), "junction");
  return join(root, "app");
}
