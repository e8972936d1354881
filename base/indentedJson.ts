/**
 * Indents JSON for display, with a size limit. Without the limit, a megabyte of deeply nested input could grow to
 * hundreds of megabytes.
 */

/** Limits of the indentation's size: a fixed number of characters, plus a multiple of the compact text's length. */
const INDENT_BASE_CHARACTERS = 64 * 1024;
const INDENT_RATIO_MAX = 3;

/** Writes JSON with `width` spaces for each level, or on one line if the spaces would be most of a long text. */
export function indentJson(value: unknown, width = 2): string {
  const plain = JSON.stringify(value ?? null);
  const isModest = width * countIndents(value, 0) <= INDENT_BASE_CHARACTERS + INDENT_RATIO_MAX * plain.length;
  return isModest ? JSON.stringify(value ?? null, null, width) : plain;
}

function countIndents(value: unknown, depth: number): number {
  if (typeof value !== "object" || value === null) return depth;
  return Object.values(value).reduce((sum: number, member) => sum + countIndents(member, depth + 1), 2 * depth);
}
