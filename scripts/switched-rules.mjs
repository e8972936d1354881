// A plugin of rolldown by which the playground can switch off the rules of tools/playground/run/switchableRules.ts. The function
// around each text of tools/playground/switchedCode.ts is built twice, unchanged and with the replacement, and the
// switch selects one of them at each call. When a text is missing in the sources, the build warns and omits the switch,
// and a test fails.

import { relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { parseAst } from "rolldown/parseAst";
import { RULES } from "../tools/playground/run/switchableRules.ts";
import { SWITCHED_CODE } from "../tools/playground/switchedCode.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const SWITCH = fileURLToPath(new URL("../tools/playground/run/switchableRules.ts", import.meta.url));
const FIXED = "export const HAS_SWITCHES: boolean = false;";

/** Edits by file. Each has its rule, the text to find, and the replacement. */
const edits = new Map();
for (const [rule, { code }] of Object.entries(RULES))
  for (const name of code)
    for (const { file, find, replace } of SWITCHED_CODE[name])
      edits.getOrInsert(file, []).push({ rule, name, find, replace });

export const switchedRules = {
  name: "switched-rules",
  transform(code, id) {
    if (id === SWITCH) return replaceOnce(code, FIXED, "export const HAS_SWITCHES: boolean = true;", id);
    const file = relative(root, id).split(sep).join("/");
    return edits.has(file) ? withSwitches(code, edits.get(file), file) : undefined;
  },
};

function withSwitches(code, changes, file) {
  /**
   * Bodies of the functions around the edits, by their start. Each has its end, and a variant for each rule that is
   * off.
   */
  const bodies = new Map();
  for (const { rule, name, find, replace } of changes) {
    const at = code.indexOf(find);
    if (at < 0) {
      console.warn(
        `warning: rule "${rule}" cannot be switched off in the playground: ${file} lacks the text of "${name}" (tools/playground/switchedCode.ts)`,
      );
      continue;
    }
    const { start, end, type } = bodyAround(code, at, at + find.length, file);
    const body = bodies.getOrInsert(start, { end, isBlock: type === "BlockStatement", variants: new Map() });
    const before = body.variants.get(rule) ?? code.slice(start, end);
    body.variants.set(rule, replaceOnce(before, find, replace, file));
  }
  let text = code;
  for (const [start, { end, isBlock, variants }] of [...bodies].sort(([a], [b]) => b - a)) {
    const original = code.slice(start, end);
    const switching = [...variants].reduce(
      (rest, [rule, variant]) =>
        isBlock
          ? `if (switched.off === "${rule}") ${variant} else ${rest}`
          : `(switched.off === "${rule}" ? ${variant} : ${rest})`,
      original,
    );
    text = text.slice(0, start) + (isBlock ? `{ ${switching} }` : switching) + text.slice(end);
  }
  return `import { switched } from ${JSON.stringify(SWITCH)};\n${text}`;
}

/** The body of the innermost function around a piece of the source. */
function bodyAround(code, from, to, file) {
  let found;
  const visit = (node) => {
    if (typeof node !== "object" || node === null) return;
    if (Array.isArray(node)) return node.forEach(visit);
    if (/Function/.test(node.type) && node.body?.start <= from && node.body.end >= to) found = node.body;
    for (const key in node) if (key !== "parent") visit(node[key]);
  };
  visit(parseAst(code, { lang: "ts", sourceType: "module" }, file));
  if (found === undefined) throw new Error(`${file}: a rule can be switched off only within a function`);
  return found;
}

function replaceOnce(text, find, replace, file) {
  if (text.split(find).length !== 2) throw new Error(`${file}: the text to be replaced must occur once: ${find}`);
  return text.replace(find, () => replace);
}
