/** Redialing, circuit breakers, and dialing of addresses that other nodes reported (docs/design/network.md, "Links"). */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { Dialer, type Target } from "../../../net/link/dialer.ts";
import { DEFAULT_LIMITS } from "../../../net/link/index.ts";
import type { PeerKey, TargetInfo } from "../../../net/link/index.ts";

const ADDRESS = "/ip4/192.0.2.1/tcp/26600";
const [A, B] = ["a".repeat(64), "b".repeat(64)] as [PeerKey, PeerKey];
const { redialMinMs, redialMaxMs, breakerFailures, breakerOpenMs, stableLinkMs, departedRedialMs } = DEFAULT_LIMITS;

/** Dialer whose dials end as the test says. All random numbers are `roll`. */
class Bench {
  roll = 0;
  /** Addresses of every DNS name. Without them, a lookup never ends. */
  addresses: readonly string[] | undefined;
  readonly dials: { readonly target: Target; readonly peer: PeerKey | undefined; readonly atMs: number }[] = [];
  readonly linked = new Set<PeerKey>();
  isFull = false;
  readonly dialer = new Dialer({
    limits: DEFAULT_LIMITS,
    log: () => undefined,
    random: () => this.roll,
    dial: (target, peer) => void this.dials.push({ target, peer, atMs: performance.now() }),
    resolve: (target) => this.addresses && this.dialer.onDnsResolved(target, this.addresses),
    shouldSkipPeer: (peer) => this.linked.has(peer),
    isAtPeerLimit: () => this.isFull,
    isProxied: () => false,
  });

  get target(): TargetInfo {
    return this.dialer.listTargets()[0] as TargetInfo;
  }
  get last(): Target {
    return this.dials.at(-1)?.target as Target;
  }
  /** Makes the current dial fail. @returns time until the next dial, in ms */
  fail(reason: Parameters<Dialer["onConnectionEnded"]>[1] = "connectionLost", withinMs = 60_000): number | undefined {
    const [before, now] = [this.dials.length, performance.now()];
    this.dialer.onConnectionEnded(this.last, reason, "x");
    vi.advanceTimersByTime(withinMs);
    const next = this.dials[before];
    return next && next.atMs - now;
  }
}

const dialed = ({ dials }: Bench): string[] => dials.map(({ target }) => target.address);

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

/** Bench whose dialer has started its first dial, which happens at once. */
function bench(roll: number): Bench {
  const made = new Bench();
  made.roll = roll;
  made.dialer.setConfiguredAddress(ADDRESS, undefined);
  vi.advanceTimersByTime(0);
  expect(made.dials).toHaveLength(1);
  return made;
}

describe("redialing", () => {
  test("The delay is random, up to a limit that doubles with every failure", () => {
    const most = bench(0.999_999);
    for (let failures = 1; failures < breakerFailures; failures++)
      expect(most.fail()).toBeCloseTo(redialMinMs * 2 ** failures, -1);
    const least = bench(0);
    for (let failures = 1; failures < breakerFailures; failures++) expect(least.fail()).toBe(0);
    const half = bench(0.5);
    expect(half.fail()).toBe(redialMinMs);
  });

  test("A follower that waits for its admission dials within the half minute that its guide promises", () => {
    const waiting = bench(0.999_999);
    const delaysMs = Array.from({ length: 300 }, () => waiting.fail("notAdmitted") ?? Number.POSITIVE_INFINITY);
    expect(delaysMs[0]).toBeLessThanOrEqual(departedRedialMs);
    expect(Math.max(...delaysMs)).toBeLessThanOrEqual(30_000);
  });

  test("The delay never exceeds its maximum, however many failures there were", () => {
    const patient = new Bench();
    patient.roll = 0.999_999;
    const limits = { ...DEFAULT_LIMITS, breakerFailures: 1_000 };
    const dials: number[] = [];
    const dialer = new Dialer({
      limits,
      log: () => undefined,
      random: () => 0.999_999,
      dial: (target) => {
        dials.push(performance.now());
        queueMicrotask(() => dialer.onConnectionEnded(target, "connectionLost", "x"));
      },
      shouldSkipPeer: () => false,
      isAtPeerLimit: () => false,
      isProxied: () => false,
    });
    dialer.setConfiguredAddress(ADDRESS, undefined);
    return vi.advanceTimersByTimeAsync(10 * 60_000).then(() => {
      dialer.stop();
      const waits = dials.slice(1).map((at, i) => at - (dials[i] as number));
      expect(waits.length).toBeGreaterThan(8);
      expect(Math.max(...waits)).toBeLessThanOrEqual(redialMaxMs);
      expect(waits.slice(8).every((wait) => wait > redialMaxMs - 10)).toBe(true);
    });
  });

  test("The delay starts anew after a link that lasted, and a short link counts as a failure", () => {
    const node = bench(0.999_999);
    node.fail();
    node.fail();
    expect(node.target.failures).toBe(2);
    node.dialer.onLinkUp(node.last, A);
    vi.advanceTimersByTime(stableLinkMs - 1);
    node.dialer.onConnectionEnded(node.last, "connectionLost", "x", A);
    expect(node.target.failures).toBe(3);
    vi.advanceTimersByTime(60_000);
    node.dialer.onLinkUp(node.last, A);
    vi.advanceTimersByTime(stableLinkMs);
    expect(node.fail()).toBeCloseTo(redialMinMs, -1);
    expect(node.target.failures).toBe(1 - 1);
  });

  test("A peer that announced its stop is dialed again after some seconds", () => {
    const node = bench(0);
    node.dialer.onLinkUp(node.last, A);
    vi.advanceTimersByTime(stableLinkMs);
    expect(node.fail("shutdown")).toBe(departedRedialMs / 2);
  });
});

describe("the circuit breaker of an address", () => {
  test("The breaker opens after several failures, allows single dials, and closes after a link", () => {
    const node = bench(0);
    for (let failures = 1; failures < breakerFailures; failures++) {
      node.fail();
      expect(node.target.breaker).toBe("closed");
    }
    expect(node.fail("connectionLost", breakerOpenMs / 2 - 1)).toBeUndefined();
    expect(node.target.breaker).toBe("open");
    vi.advanceTimersByTime(1);
    expect(node.target.breaker).toBe("halfOpen");
    const dials = node.dials.length;
    vi.advanceTimersByTime(10 * breakerOpenMs);
    expect(node.dials).toHaveLength(dials);
    expect(node.fail()).toBe(breakerOpenMs / 2);
    expect(node.target.breaker).toBe("halfOpen");
    node.dialer.onLinkUp(node.last, A);
    expect(node.target.breaker).toBe("closed");
  });

  test("An open breaker waits for at least half of its time, and at most all of it", () => {
    const node = bench(0.999_999);
    for (let failures = 1; failures < breakerFailures; failures++) node.fail();
    expect(node.fail()).toBeCloseTo(breakerOpenMs, -1);
  });

  test.each(["wrongChain", "wrongVersion", "selfLink", "duplicateIdentity", "switchedOff", "badInit"] as const)(
    "The breaker opens at once after the reason %s, which a retry cannot fix",
    (reason) => {
      const node = bench(0);
      expect(node.fail(reason)).toBe(breakerOpenMs / 2);
    },
  );

  test("Each address has its own breaker", () => {
    const node = bench(0);
    node.dialer.setConfiguredAddress("/ip4/192.0.2.2/tcp/26600", undefined);
    node.dialer.onConnectionEnded(node.last, "wrongChain", "x");
    expect(node.dialer.listTargets().map(({ breaker }) => breaker)).toEqual(["open", "closed"]);
    node.dialer.stop();
  });
});

describe("an announced address", () => {
  test("An announced address is dialed with its identity until it is forgotten", () => {
    const node = new Bench();
    node.dialer.addDiscoveredAddress(ADDRESS, A);
    vi.advanceTimersByTime(0);
    expect(node.dials).toMatchObject([{ target: { address: ADDRESS, origin: "learned" }, peer: A }]);
    node.dialer.removeDiscoveredAddress(ADDRESS, A);
    node.dialer.onConnectionEnded(node.last, "connectionLost", "x");
    vi.advanceTimersByTime(60_000);
    expect(node.dials).toHaveLength(1);
    expect(node.dialer.listTargets()).toEqual([]);
  });

  test("An announced address does not replace a configured one", () => {
    const node = bench(0);
    node.dialer.addDiscoveredAddress(ADDRESS, B);
    node.dialer.removeDiscoveredAddress(ADDRESS, B);
    node.dialer.addDiscoveredAddress(ADDRESS, B);
    node.dialer.setConfiguredAddress("/ip4/192.0.2.2/tcp/1", A);
    node.dialer.addDiscoveredAddress("/ip4/192.0.2.2/tcp/1", A);
    node.dialer.addDiscoveredAddress("/ip4/192.0.2.2/tcp/1", B);
    expect(node.dialer.listTargets().map(({ address, origin, peer }) => [address, origin, peer])).toEqual([
      [ADDRESS, "configured", undefined],
      ["/ip4/192.0.2.2/tcp/1", "configured", A],
      ["/ip4/192.0.2.2/tcp/1", "learned", B],
    ]);
    node.dialer.stop();
  });

  test("Announced addresses are refused when the limit for all addresses is reached", () => {
    const node = new Bench();
    for (let i = 0; i <= DEFAULT_LIMITS.maxTargets; i++)
      node.dialer.addDiscoveredAddress(`/ip4/192.0.2.1/tcp/${i + 1}`, A);
    expect(node.dialer.listTargets()).toHaveLength(DEFAULT_LIMITS.maxTargets);
    node.dialer.stop();
  });
});

describe("A DNS name", () => {
  const NAME = "/dns/nodes.test/tcp/26600";
  const [V4, V6] = [ADDRESS, "/ip6/2001:db8::1/tcp/26600"];

  test("Each address of a name is dialed, and the name is looked up again at a redial and while all links are up", () => {
    const made = new Bench();
    made.addresses = [V4, V6];
    made.dialer.setConfiguredAddress(NAME, undefined);
    vi.advanceTimersByTime(10);
    expect(dialed(made)).toEqual([V4, V6]);
    made.addresses = [V4, "/ip4/192.0.2.2/tcp/26600"];
    made.fail("connectionLost", 10);
    expect(dialed(made).at(-1)).toBe("/ip4/192.0.2.2/tcp/26600");
    made.addresses = [...made.addresses, "/ip4/192.0.2.3/tcp/26600"];
    vi.advanceTimersByTime(redialMaxMs + 10);
    expect(made.dialer.listTargets().map(({ address }) => address)).toEqual(made.addresses);
    made.dialer.remove(NAME);
    expect(made.dialer.listTargets()).toEqual([]);
  });

  test("has few addresses dialed if another node announced it", () => {
    const made = new Bench();
    made.addresses = Array.from({ length: 200 }, (_, i) => `/ip4/192.0.2.${i}/tcp/26600`);
    made.dialer.addDiscoveredAddress(NAME, A);
    vi.advanceTimersByTime(2 * redialMaxMs);
    expect(made.dials.map(({ peer }) => peer)).toEqual([A, A, A, A]);
  });
});

describe("A peer with several addresses", () => {
  const ADDRESSES = [ADDRESS, "/ip4/192.0.2.2/tcp/26600", "/ip4/192.0.2.3/tcp/26600"];
  const { firstDialTimeoutMs } = DEFAULT_LIMITS;

  /** Returns a bench that is dialing the first address. */
  function dialFirst(): Bench {
    const made = new Bench();
    made.roll = 0.5;
    for (const address of ADDRESSES) made.dialer.setConfiguredAddress(address, A);
    vi.advanceTimersByTime(0);
    expect(dialed(made)).toEqual([ADDRESS]);
    return made;
  }

  test("A peer is dialed at its next address as soon as one fails", () => {
    const made = dialFirst();
    expect([made.fail("connectionLost", 1), made.fail("connectionLost", 1)]).toEqual([0, 0]);
    expect(dialed(made)).toEqual(ADDRESSES);
  });

  test("A peer is dialed at all its addresses after half the time of a first dial, however many are silent", () => {
    const made = dialFirst();
    vi.advanceTimersByTime(firstDialTimeoutMs / 2 - 1);
    expect(dialed(made)).toEqual([ADDRESS]);
    vi.advanceTimersByTime(1);
    expect(dialed(made)).toEqual(ADDRESSES);
  });

  test("The dial of one peer does not delay that of another", () => {
    const made = dialFirst();
    made.dialer.setConfiguredAddress("/ip4/192.0.2.4/tcp/26600", B);
    vi.advanceTimersByTime(0);
    expect(made.dials.map(({ peer }) => peer)).toEqual([A, B]);
  });

  test("A peer's DNS name is looked up while another of its addresses is dialed", () => {
    const made = dialFirst();
    made.addresses = ["/ip4/192.0.2.4/tcp/26600"];
    made.dialer.setConfiguredAddress("/dns/nodes.test/tcp/26600", A);
    vi.advanceTimersByTime(10);
    expect(made.dialer.listTargets().map(({ address }) => address)).toEqual([...ADDRESSES, ...made.addresses]);
  });

  test("A peer's address is dialed while the lookup of its DNS name lasts", () => {
    const made = new Bench();
    for (const address of ["/dns/nodes.test/tcp/26600", ADDRESS]) made.dialer.setConfiguredAddress(address, A);
    vi.advanceTimersByTime(0);
    expect(dialed(made)).toEqual([ADDRESS]);
  });

  test.each([
    ["it is linked", (made) => made.linked.add(A)],
    ["the node has all its links", (made) => (made.isFull = true)],
    ["the addresses are removed", (made) => ADDRESSES.forEach((address) => made.dialer.remove(address))],
    ["the node stops", (made) => made.dialer.stop()],
  ])("A peer is not dialed at its waiting addresses once %s", (_, change) => {
    const made = dialFirst();
    change(made);
    expect(made.fail()).toBeUndefined();
  });

  test("A peer answers for all its configured addresses at one of them, but not at an announced one", () => {
    const made = dialFirst();
    made.dialer.addDiscoveredAddress("/ip4/192.0.2.4/tcp/26600", A);
    vi.advanceTimersByTime(firstDialTimeoutMs);
    made.dialer.onLinkUp(made.dials.find(({ target }) => target.origin === "learned").target, A);
    expect(made.dialer.listConfiguredPeers()).toBeUndefined();
    made.dialer.onLinkUp(made.dials[1].target, A);
    expect(made.dialer.listConfiguredPeers()).toEqual([A, A, A]);
  });
});

test("The configured peers are known only when each address has answered a dial, whoever is linked otherwise", () => {
  const bench = new Bench();
  bench.dialer.setConfiguredAddress(ADDRESS, A);
  bench.dialer.setConfiguredAddress("/ip4/192.0.2.3/tcp/26600", undefined);
  bench.dialer.addDiscoveredAddress("/ip4/192.0.2.2/tcp/26600", B);
  vi.advanceTimersByTime(0);
  bench.dialer.onConnectionEnded(bench.dials[1]?.target as Target, "selfLink", "");
  bench.linked.add(A);
  expect(bench.dialer.listConfiguredPeers()).toBeUndefined();
  bench.dialer.onConnectionEnded(bench.dials[0]?.target as Target, "duplicateLink", "", A);
  expect(bench.dialer.listConfiguredPeers()).toEqual([A]);
});
