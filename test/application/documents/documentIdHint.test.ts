import { describe, expect, test } from "vitest";
import { z } from "zod";
import { isDocument } from "../../../src/accounts/documents/index.ts";
import { application } from "../../../src/application/index.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";
import { testDocument } from "../../../tools/sim/testDocument.ts";
import { BLOCK, hostile, newState } from "../../runtime/isolation/guests.ts";

const letter = testDocument({ by: "north", about: "a", to: ["south"] });
const { id } = letter;
const letters = application("letters", {})
  .admit(() => undefined)
  .operation("send", z.object({ answers: z.string().optional(), files: z.array(z.custom(isDocument)) }), () => 0)
  .operation("keep", z.custom(isDocument), () => 0)
  .operation("sign", z.custom(isDocument, "give a contract"), () => 0);
const HINT = ": this is a document's id; to pass a document, give the whole reference that attach has returned";

describe.each(["trusted", "isolated"])("A refusal by %s code", (kind) => {
  test.each([
    ["explains an id in a list", { send: { files: [letter, id] } }, `send: files.1: Invalid input${HINT}`],
    ["explains an id in a later operation", [{ keep: letter }, { keep: id }], `keep: Invalid input${HINT}`],
    ["blames no id in another field", { send: { answers: id, files: ["a.pdf"] } }, "send: files.0: Invalid input"],
    ["blames no id in another operation", [{ keep: null }, { sign: id }], "keep: Invalid input"],
    ["keeps the author's own message", { sign: id }, "sign: give a contract"],
  ])("%s", (_, operations, message) => {
    const [payload, state] = [encodePayload(operations), newState()];
    // The isolated code repeats the library's answer, because packing Zod takes seconds.
    const answer = JSON.stringify(`+${JSON.stringify(letters.check(payload, state, 1))}`);
    const code = kind === "trusted" ? withStepLimit(letters) : hostile(`() => ${answer}`);
    const refusal = { ok: false, error: { code: "INVALID_INPUT", message } };
    expect(code.check(payload, state, 1)).toEqual(refusal);
    expect(code.screen(payload, state, { ...BLOCK, version: 1 })).toEqual(refusal);
  });
});
