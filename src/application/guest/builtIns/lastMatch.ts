/** `RegExp.$1` to `RegExp.$9`. They make every regular expression slower, so only code that names them gets them. */
const exec = Reflect.get(RegExp.prototype, "exec");
let last: readonly (string | undefined)[] = [];

RegExp.prototype.exec = function (text) {
  const match = exec.call(this, text);
  // The library looks for characters of keys between the application's match and its use.
  if (match !== null && match.length > 1) last = match;
  return match;
};

for (let group = 1; group <= 9; group++) Object.defineProperty(RegExp, `$${group}`, { get: () => last[group] ?? "" });
