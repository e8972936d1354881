/**
 * Polyfills `RegExp.$1` to `RegExp.$9`. This slows every regular expression, so it is included only for code that uses
 * them.
 */
const exec = Reflect.get(RegExp.prototype, "exec");
let lastMatch: readonly (string | undefined)[] = [];

RegExp.prototype.exec = function (text) {
  const match = exec.call(this, text);
  // Matches without groups are ignored, because key encoding runs a pattern that must not reset `RegExp.$1`.
  if (match !== null && match.length > 1) lastMatch = match;
  return match;
};

for (let group = 1; group <= 9; group++)
  Object.defineProperty(RegExp, `$${group}`, { get: () => lastMatch[group] ?? "" });
