import { expect, test } from "vitest";
import { makeProgram } from "../../src/cli/program.ts";

test("Every command stands in a named group of the help", () => {
  const help = makeProgram(() => undefined).helpInformation();
  expect(help).toMatch(/^Write an application:$/m);
  expect(help).not.toMatch(/^Commands:$/m);
});
