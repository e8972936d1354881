import { expect, it } from "vitest";
import { Pacemaker } from "../../../consensus/bft/pacemaker.ts";

it("The next leader gets a whole timeout, however late the closing block of the view before commits", () => {
  let now = 0;
  const host = { settings: { viewTimeoutMs: 1_000 }, now: () => now, random: () => 0, getDiskLatencyMs: () => 0 };
  const pacemaker = new Pacemaker(host, () => ({ current: { producers: ["a", "b", "c", "d"] } }));
  pacemaker.updateViewTimer(true, 7, undefined);
  now = 999;
  pacemaker.updateViewTimer(true, 7, undefined);
  expect(pacemaker.at).toBe(1_000);
  pacemaker.updateViewTimer(true, 8, undefined);
  expect(pacemaker.at).toBe(1_999);
});
