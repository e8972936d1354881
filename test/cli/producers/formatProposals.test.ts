import { expect, it, vi } from "vitest";
import { createConfirmationCallbacks } from "../../../src/cli/producers/formatCodeChange.ts";

it("An operator learns before consenting to trusted code that waiting calls would fail", async () => {
  const written = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  try {
    await createConfirmationCallbacks(["node0"], { yes: true }, undefined).confirm({
      dirs: ["node0"],
      file: "next.cairn",
    });
    expect(String(written.mock.calls[0]?.[0])).toMatch(/all rights of the node\n.*those that wait will fail/);
  } finally {
    written.mockRestore();
  }
});
