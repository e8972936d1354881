/**
 * Restricts the regular expressions of applications to the syntax of ECMAScript 2024 and the properties of Unicode 16.
 */
import { tokenizer } from "acorn";

const SCRIPTS_OF_UNICODE_17 = /\\[pP]\{\w+=(?:Beria_Erfe|Berf|Sidetic|Sidt|Tai_Yo|Tayo|Tolong_Siki|Tols)\}/;

/** Whether Node.js 22.15 accepts a regular expression. It lacks modifiers, `(?i:a)`, and groups with the same name. */
export function isAllowedPattern(source: string, flags: string): boolean {
  try {
    tokenizer(`/${source}/${flags}`, { ecmaVersion: 2024 }).getToken();
    return !/[uv]/.test(flags) || !SCRIPTS_OF_UNICODE_17.test(source);
  } catch {
    return false;
  }
}

/** Whether a regular expression uses Unicode property escapes. */
export function asksForProperties(source: string, flags: string): boolean {
  return /\\p/i.test(source) && /[uv]/.test(flags);
}

/** Compiles a regular expression. Newer features and syntax errors throw the same error on every Node.js release. */
export function compile(text: string, flags: string): RegExp {
  try {
    const pattern = new RegExp(text, flags);
    if (isAllowedPattern(pattern.source, flags)) return pattern;
  } catch {
    // The message below takes the place of one that depends on the release.
  }
  throw new SyntaxError(`Invalid regular expression for Node.js 22.15: /${text}/${flags}`);
}
