import { describe, expect, it } from "vitest";
import type { Hello } from "../../../../consensus/sync/streamMessages.ts";
import { HELLO_INTERVAL_MS, HELLO_BURST } from "../../../../consensus/sync/constants.ts";
import { HelloRateLimit } from "../../../../consensus/sync/stream/blockSync.ts";

const REF = { view: 0, height: 0, id: "" };
const hello = (seq: number): Hello => ({ seq, echo: 0, head: REF, certified: REF, locator: [] });

describe("the rate limit for hellos", () => {
  it("Some hellos are read at once, and then only the newest one after each interval", () => {
    let now = 1_000;
    const allowance = new HelloRateLimit(() => now);
    for (let seq = 1; seq <= HELLO_BURST; seq++) expect(allowance.admit(hello(seq))).toBe("now");
    expect(allowance.deadline).toBe(Number.POSITIVE_INFINITY);
    expect([20, 22, 21].map((seq) => allowance.admit(hello(seq)))).toEqual(["waits", "tooMany", "tooMany"]);
    expect(allowance.deadline).toBe(1_000 + HELLO_INTERVAL_MS);
    now = 1_000 + HELLO_INTERVAL_MS - 1;
    expect(allowance.pollDue()).toBeUndefined();
    now = 1_000 + HELLO_INTERVAL_MS;
    expect(allowance.pollDue()?.seq).toBe(22);
    now = 9_000;
    expect([allowance.deadline, allowance.pollDue()]).toEqual([Number.POSITIVE_INFINITY, undefined]);
  });

  it("A hello does not overtake a waiting one, and a pause earns no more than the first allowance", () => {
    let now = 0;
    const allowance = new HelloRateLimit(() => now);
    for (let seq = 1; seq <= HELLO_BURST + 1; seq++) allowance.admit(hello(seq));
    now = 60_000;
    expect(allowance.admit(hello(50))).toBe("tooMany");
    expect(allowance.pollDue()?.seq).toBe(50);
    let admitted = 0;
    for (let seq = 51; seq < 100; seq++) if (allowance.admit(hello(seq)) === "now") admitted++;
    expect(admitted).toBe(HELLO_BURST - 1);
  });
});
