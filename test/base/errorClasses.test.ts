import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { isError, shareErrorClass } from "../../base/errorClasses.ts";

function defineShared(name: string) {
  class Shared extends Error {}
  shareErrorClass(Shared, name);
  return Shared;
}

test("A shared class accepts the errors of its copies, and its subclasses accept only their own", () => {
  const [One, Copy, Other] = ["One", "One", "Other"].map(defineShared);
  class Special extends One {}
  const values = [new Copy(), new Special(), new Other(), new Error(), null];
  expect(values.map((value) => value instanceof One)).toEqual([true, true, false, false, false]);
  expect(values.map((value) => value instanceof Special)).toEqual([false, true, false, false, false]);
});

test("An error of another realm is an error, and an object with a message is none", () => {
  expect([runInNewContext("new TypeError()"), { message: "" }, undefined].map(isError)).toEqual([true, false, false]);
});
