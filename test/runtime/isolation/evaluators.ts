/** Evaluates small programs in a runtime of isolated code or in Node.js, and shows their results as texts. */
import { runInNewContext } from "node:vm";
import type { Runtime } from "../../../chain/execution/runtimes.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { moveToRuntime, newState, packSource, QUERY } from "./guests.ts";

export type Evaluate = (program: string) => string;

/**
 * Functions that every program can call. An engine stores equal texts in different ways, depending on how they were
 * made, and most of these functions return their argument in one such way.
 */
const PRELUDE = String.raw`
const flat = (text) => [text, ""].join("");
const joined = (text, at) => text.slice(0, at) + text.slice(at);
const sliced = (text) => ["7", text, "7"].join("").slice(1, -1);
const widened = (text) => ["€", text].join("").slice(1);
const named = (text) => Object.keys(JSON.parse("{" + JSON.stringify(text) + ":0}"))[0];
const appended = (text, size) => {
  let all = "";
  for (let at = 0; at < text.length; at += size) all += text.slice(at, at + size);
  return all;
};
const prepended = (text, size) => {
  let all = "";
  for (let at = text.length; at > 0; at -= size) all = text.slice(Math.max(0, at - size), at) + all;
  return all;
};
const after = (value, change) => [change(value), value];
const count = (keys) => { const sums = {}; for (const key of keys) sums[key] = (sums[key] ?? 0) + 1; return sums; };
const trace = (run) => {
  const seen = [];
  function* counted() { try { yield 1; yield 2; } finally { seen.push("closed"); } }
  try { for (const each of run(seen, counted)) seen.push(each); } catch (error) { seen.push(error.name ?? error); }
  return seen.map((each) => (typeof each === "function" ? each() : each)).join(" ");
};
const show = (value) => {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "bigint") return value + "n";
  if (typeof value === "function") return "function";
  if (Object(value) !== value) return Object.is(value, -0) ? "-0" : String(value);
  const members = Array.isArray(value) || !(Symbol.iterator in value) ? Object.entries(value) : [...value].entries();
  const shown = Array.from(members, ([key, each]) => key + ":" + show(each));
  return Object.prototype.toString.call(value) + (value.length ?? "") + "{" + shown + "}";
};
const evaluate = (program) => { try { return show(eval(program)); } catch (error) { return "throws " + error.name; } };
`;

export const evaluateInNode: Evaluate = runInNewContext(`"use strict"; ${PRELUDE} evaluate`);

/** The programs run in a query of a newly packed application, so they have its corrections of built-ins. */
export async function createEvaluator(runtime: Runtime): Promise<Evaluate> {
  const packed = await packSource(`${PRELUDE} export default application("odd", {}).query("run", any, evaluate);`);
  const application = loadIsolatedApplication(moveToRuntime(packed, runtime));
  return (program) => {
    const answer = application.ask?.("run", program, newState(), QUERY);
    return answer?.ok ? (answer.value as string) : JSON.stringify(answer);
  };
}
