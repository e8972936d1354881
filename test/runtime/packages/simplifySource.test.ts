/** Simplified TypeScript keeps its meaning and its lines. */
import { expect, it } from "vitest";
import { simplifySource } from "../../../src/runtime/packing/simplifySource.ts";

// The steps of unpacked trusted code and the comparison of frozen versions depend on this text.
it("Compiled code stays on its lines, and does not change with the bundler's release", () => {
  const source = `/** A 🙂 comment. */
enum E {
  A, // This is the first.
  B = "b",
}
namespace N { export const a = \`(
\${E.A}(\`; }
class C {
  b = f();
  constructor(private a: number) {}
  *m() {
    return (
      this.b
        .c(
          yield 1)
    );
  }
}`;
  expect(simplifySource("a.ts", source)).toMatchInlineSnapshot(`
    " // A 🙂 comment.
    var E = function(E) {
      E[E["A"] = 0] = "A"; // This is the first.
      E["B"] = "b"; return E;
    }(E || {});
    let N; (function(_N) { const a = _N.a = \`(
    \${E.A}(\`; })(N || (N = {}));
    class C { a;
      b = f();
      constructor(a) { this.a = a; }
      *m() {
        return (
          this.b
            .c(
              yield 1));
        
      }
    }
    "
  `);
});

it.each([
  ['import { a, type B } from "m"; let c: B = { a };', undefined],
  ['import "m"; import {} from "m";', undefined],
  ['import { a } from "m"; export { a };', undefined],
  ['import d, {\nA, b as c } from "m"; d.A(c as A);', 'import d, { b as c } from "m";\n d.A(c as A);'],
  ['type E = "é€🙂"; import { A } from "m"; let a: A;', 'type E = "é€🙂"; ; let a: A;'],
  ['import { type A } from "m";', ";"],
  ['import unused from "m";', 'import {  } from "m";'],
])("Only the imports of types leave `%s`", (source, simple) => {
  expect(simplifySource("a.ts", source)).toBe(simple ?? source);
});

it.each(["namespace N { export let a = 1; }", "@sealed class A {}"])("The refusal of `%s` names its line", (line) => {
  expect(() => simplifySource("a.ts", `enum E { A, B }\n${line}`)).toThrow(/^\w.*\(2:\d+\)$/);
});
