/** Addresses of other nodes: which ones are believed, kept, passed on and dialed. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { AddressBook, type StoredAddresses } from "../../../net/transport/addressBook.ts";
import {
  ADDRESSES_MAX,
  addressRecordsMessage,
  decodeAddressRecords,
  encodeAddressRecords,
  makeAddressRecord,
  nodeAddressesMessage,
} from "../../../net/transport/addressMessages.ts";
import { type AddressScope, isWithinScope, getAddressScope, SCOPES } from "../../../net/transport/addressScope.ts";
import {
  ADDRESS_BOOK_MAX,
  ADDRESS_CLOCK_SKEW_MS,
  ADDRESSES_STALE_MS,
  REDIAL_BACKOFF_MS,
  DIAL_CANDIDATE_TIMEOUT_MS,
  DIAL_FAILURES_MAX,
  PROVEN_ADDRESSES_MAX,
  RECORDS_PER_NEIGHBOUR_MAX,
} from "../../../net/transport/constants.ts";
import { OutboundPeerSelector } from "../../../net/transport/outboundPeerSelector.ts";
import { concatBytes } from "../../../base/bytes.ts";
import { createSeededRandom } from "../../../base/random.ts";

const keyOf = (n: number): string => n.toString(16).padStart(64, "0");
const SELF = keyOf(1);
const START = 1_700_000_000_000;
const signature = new Uint8Array(64);
const publicAddress = (n: number): string => `/ip4/9.${(n >> 16) & 255}.${(n >> 8) & 255}.${n & 255}/tcp/26600`;
const record = (n: number, sequence = START, addresses = [publicAddress(n)]) =>
  makeAddressRecord(keyOf(n), sequence, addresses, () => signature);

class Node {
  now = START;
  readonly protected = new Set<string>();
  readonly book: AddressBook;
  readonly out: OutboundPeerSelector;
  readonly dialed = new Map<string, readonly string[]>();

  constructor(kept: readonly StoredAddresses[] = [], wanted = 3) {
    const now = (): number => this.now;
    this.book = new AddressBook(
      { self: SELF, now, getClusterTime: now, isProtected: (node) => this.protected.has(node) },
      kept,
    );
    this.out = new OutboundPeerSelector({
      book: this.book,
      random: createSeededRandom(5),
      wanted,
      now,
      dial: (node, addresses) => void this.dialed.set(node, addresses),
      stopDialing: (node) => void this.dialed.delete(node),
    });
  }

  has(n: number): boolean {
    return this.book.getAddresses(keyOf(n)).length > 0;
  }
  /** @returns how many nodes of a range have an address in the book */
  count(from: number, to: number): number {
    let count = 0;
    for (let n = from; n < to; n++) if (this.has(n)) count++;
    return count;
  }
}

describe("the scope of an address", () => {
  const CASES: readonly (readonly [string, AddressScope | undefined])[] = [
    ["/ip4/127.0.0.1/tcp/26600", "loopback"],
    ["/ip4/127.255.0.9/tcp/1", "loopback"],
    ["/ip6/::1/tcp/1", "loopback"],
    ["/ip6/0:0:0:0:0:0:0:1/tcp/1", "loopback"],
    ["/dns/localhost/tcp/1", "loopback"],
    ["/dns4/a.LOCALHOST/tcp/1", "loopback"],
    ["/ip4/10.0.0.1/tcp/1", "private"],
    ["/ip4/172.16.0.1/tcp/1", "private"],
    ["/ip4/172.32.0.1/tcp/1", "public"],
    ["/ip4/192.168.255.1/tcp/1", "private"],
    ["/ip4/169.254.1.1/tcp/1", "private"],
    ["/ip4/100.64.0.1/tcp/1", "private"],
    ["/ip4/100.63.0.1/tcp/1", "public"],
    ["/ip6/fd00::1/tcp/1", "private"],
    ["/ip6/fe80::1:2/tcp/1", "private"],
    ["/dns/node1/tcp/1", "private"],
    ["/dns/node1.local/tcp/1", "private"],
    ["/ip4/192.0.2.1/tcp/65535", "public"],
    ["/ip6/2001:db8::7/tcp/1", "public"],
    ["/dns6/node.example/tcp/1", "public"],
    ["/ip4/0.0.0.0/tcp/1", undefined],
    ["/ip4/224.0.0.1/tcp/1", undefined],
    ["/ip4/255.255.255.255/tcp/1", undefined],
    ["/ip4/9.9.9.9/tcp/0", undefined],
    ["/ip4/9.9.9.9/tcp/65536", undefined],
    ["/ip4/9.9.9/tcp/1", undefined],
    ["/ip4/9.9.9.256/tcp/1", undefined],
    ["/ip4/0127.0.0.1/tcp/1", undefined],
    ["/ip6/::/tcp/1", undefined],
    ["/ip6/::ffff:127.0.0.1/tcp/1", undefined],
    ["/ip6/::ffff:7f00:1/tcp/1", undefined],
    ["/ip6/ff02::1/tcp/1", undefined],
    ["/ip6/1:2:3/tcp/1", undefined],
    ["/ip6/1::2::3/tcp/1", undefined],
    ["/ip6/1:2:3:4:5:6:7:8:9/tcp/1", undefined],
    ["/ip4/9.9.9.9/udp/1", undefined],
    ["/ip4/9.9.9.9/tcp/1/p2p/12D3KooW", undefined],
    ["/dns/-a/tcp/1", undefined],
    ["/dns/a..b/tcp/1", undefined],
    ["9.9.9.9:1", undefined],
    ["", undefined],
  ];
  it.each(CASES)("The scope of %s is %s", (address, scope) => expect(getAddressScope(address)).toBe(scope));

  it("A peer can use addresses of its own scope and of wider ones", () => {
    expect(SCOPES.map((from) => SCOPES.filter((address) => isWithinScope(address, from)))).toEqual([
      ["loopback", "private", "public"],
      ["private", "public"],
      ["public"],
    ]);
  });
});

describe("encoding of address records", () => {
  it("Decoded records equal the encoded ones", () => {
    const records = [record(2), record(3, 7, ["/dns/a.example/tcp/1", "/ip6/fd00::1/tcp/2"])];
    expect(decodeAddressRecords(encodeAddressRecords(records))).toEqual(records);
  });

  it("A record without addresses, with an unprintable one or with invalid bytes is refused", () => {
    const decode = (content: Uint8Array) =>
      decodeAddressRecords(
        concatBytes(
          Uint8Array.of(60),
          addressRecordsMessage.encode({ records: [{ node: keyOf(2), content, signature }] }),
        ),
      );
    expect(decode(nodeAddressesMessage.encode({ sequence: 5, addresses: [publicAddress(2)] }))).toHaveLength(1);
    expect(decode(nodeAddressesMessage.encode({ sequence: 5, addresses: [] }))).toBeUndefined();
    expect(decode(nodeAddressesMessage.encode({ sequence: 5, addresses: ["/dns/a\u001b[2J/tcp/1"] }))).toBeUndefined();
    expect(decode(Uint8Array.of(1, 2, 3))).toBeUndefined();
    const nine = Array.from({ length: ADDRESSES_MAX + 1 }, (_, n) => publicAddress(n));
    expect(() => record(2, 1, nine)).toThrow(RangeError);
  });
});

describe("two records of one node", () => {
  it("The newer record counts, in whatever order they arrive", async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1 }), (sequences) => {
        const node = new Node();
        for (const sequence of sequences)
          node.book.add(record(2, START + sequence, [publicAddress(sequence)]), keyOf(9), "public");
        expect(node.book.getAddresses(keyOf(2))).toEqual([publicAddress(Math.max(...sequences))]);
      }),
    );
  });

  it("Records from the far past or future, and those of this node itself, are refused", () => {
    const node = new Node();
    expect(node.book.add(record(2, START + ADDRESS_CLOCK_SKEW_MS + 1), keyOf(9), "public")).toBe(false);
    expect(node.book.add(record(1), keyOf(9), "public")).toBe(false);
    expect(node.book.add(record(2, START - ADDRESSES_STALE_MS - 1), keyOf(9), "public")).toBe(false);
    expect(node.book.add(record(2, START + ADDRESS_CLOCK_SKEW_MS), keyOf(9), "public")).toBe(true);
  });
});

describe("addresses with a narrower scope than the link by which they came", () => {
  const near = ["/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1", publicAddress(7)];

  it.each([
    ["loopback", near],
    ["private", near.slice(1)],
    ["public", near.slice(2)],
  ] as const)("Only addresses in the scope of the link are dialed: %s", (scope, usable) => {
    const node = new Node();
    node.book.add(record(2, START, near), keyOf(9), scope);
    expect(node.book.getAddresses(keyOf(2))).toEqual(usable);
  });

  it("A record without usable addresses is not new, and is not passed on", () => {
    const node = new Node();
    expect(node.book.add(record(2, START, near.slice(0, 2)), keyOf(9), "public")).toBe(false);
    node.book.add(record(3, START, near.slice(0, 1)), keyOf(9), "loopback");
    expect([...node.book.listShareableRecords("private", keyOf(9))]).toEqual([]);
    expect([...node.book.listShareableRecords("loopback", keyOf(9))]).toHaveLength(1);
  });
});

describe("the size of the address book", () => {
  it("The number of records is bounded, in total and per neighbour", { tags: ["slow"] }, () => {
    const node = new Node();
    for (let n = 100; n < 100 + 2 * RECORDS_PER_NEIGHBOUR_MAX; n++) node.book.add(record(n), keyOf(9), "public");
    expect(node.book.size).toBe(RECORDS_PER_NEIGHBOUR_MAX);
    for (let n = 1000; n < 1000 + 3 * ADDRESS_BOOK_MAX; n++) node.book.add(record(n), keyOf(n), "public");
    expect(node.book.size).toBe(ADDRESS_BOOK_MAX);
  });

  it("A Sybil flood evicts no producer, neighbour or proven address", { tags: ["slow"] }, () => {
    const node = new Node();
    for (let n = 10; n < 40; n++) node.book.add(record(n), keyOf(9), "public");
    for (let n = 10; n < 20; n++) node.protected.add(keyOf(n));
    for (let n = 20; n < 30; n++) node.book.onOutboundLink(keyOf(n));
    for (let n = 1000; n < 1000 + 3 * ADDRESS_BOOK_MAX; n++) node.book.add(record(n), keyOf(n), "public");
    expect(node.book.size).toBe(ADDRESS_BOOK_MAX);
    expect(node.count(10, 30)).toBe(20);
    // The other addresses came from a single neighbour. Addresses from the neighbour that sent most are removed first.
    expect(node.count(30, 40)).toBeLessThan(10);
  });

  it("Proven nodes are bounded, too, and the oldest ones count as others do", { tags: ["slow"] }, () => {
    const node = new Node();
    for (let n = 1000; n < 1000 + 3 * ADDRESS_BOOK_MAX; n++) {
      node.now++;
      node.book.add(record(n), keyOf(n), "public");
      node.book.onOutboundLink(keyOf(n));
    }
    expect(node.book.size).toBe(ADDRESS_BOOK_MAX);
    expect(node.book.toStoredAddresses().filter(({ linkedAt }) => linkedAt !== undefined)).toHaveLength(
      PROVEN_ADDRESSES_MAX,
    );
    expect(node.has(1000 + 3 * ADDRESS_BOOK_MAX - 1)).toBe(true);
  });

  it("Records from the disk are kept in the same way", () => {
    const kept = Array.from({ length: 2 * ADDRESS_BOOK_MAX }, (_, n) => ({
      record: record(100 + n),
      usable: [publicAddress(n)],
      linkedAt: undefined,
    }));
    expect(new Node(kept).book.size).toBe(ADDRESS_BOOK_MAX);
  });
});

describe("old records", () => {
  it("An old record is not passed on, but is dialed, and forgotten if the node is gone", () => {
    const node = new Node();
    node.book.add(record(2, START), keyOf(9), "public");
    node.now = START + ADDRESSES_STALE_MS + 1;
    expect([...node.book.listShareableRecords("public", keyOf(9))]).toEqual([]);
    for (let i = 0; i < DIAL_FAILURES_MAX; i++) {
      expect([...node.book.listDialCandidates()]).toHaveLength(1);
      node.book.onDialFailed(keyOf(2));
      node.now += 2 * REDIAL_BACKOFF_MS * 2 ** i;
    }
    expect(node.book.size).toBe(0);
  });
});

describe("choosing nodes to dial", () => {
  const filled = (wanted: number): Node => {
    const node = new Node([], wanted);
    for (let n = 10; n < 30; n++) node.book.add(record(n), keyOf(9), "public");
    return node;
  };

  it("The node dials as many as it wants, and links that others dialed do not count", () => {
    const node = filled(4);
    node.out.onPeerUp(keyOf(50), true);
    for (let n = 51; n < 60; n++) node.out.onPeerUp(keyOf(n), false);
    node.out.chooseDialTargets();
    expect(node.dialed.size).toBe(3);
    node.out.chooseDialTargets();
    expect(node.dialed.size).toBe(3);
  });

  it("A node with a link is not dialed, and a dial ends when the other node dials here", () => {
    const node = filled(20);
    node.out.onPeerUp(keyOf(10), false);
    node.out.chooseDialTargets();
    expect(node.dialed.size).toBe(19);
    expect(node.dialed.has(keyOf(10))).toBe(false);
    node.out.onPeerUp(keyOf(11), false);
    expect(node.dialed.has(keyOf(11))).toBe(false);
    node.out.onPeerUp(keyOf(12), true);
    expect(node.dialed.has(keyOf(12))).toBe(true);
  });

  it("A node that is gone is replaced by another one, and tried again after a minute and then two", () => {
    const node = new Node([], 1);
    node.book.add(record(10), keyOf(9), "public");
    node.out.chooseDialTargets();
    expect([...node.dialed.keys()]).toEqual([keyOf(10)]);
    for (const waitMs of [REDIAL_BACKOFF_MS, 2 * REDIAL_BACKOFF_MS, 4 * REDIAL_BACKOFF_MS]) {
      node.now += DIAL_CANDIDATE_TIMEOUT_MS;
      node.out.chooseDialTargets();
      expect(node.dialed.size).toBe(0);
      node.now += waitMs - 1;
      node.out.chooseDialTargets();
      expect(node.dialed.size).toBe(0);
      node.now += 1;
      node.out.chooseDialTargets();
      expect(node.dialed.size).toBe(1);
    }
  });

  it("A node that drops each link soon counts as gone", () => {
    const node = filled(1);
    node.out.chooseDialTargets();
    const [first] = node.dialed.keys();
    for (let i = 0; i < 8; i++) {
      node.out.onPeerUp(first as string, true);
      node.now += DIAL_CANDIDATE_TIMEOUT_MS / 8;
      node.out.onPeerDown(first as string);
    }
    node.out.chooseDialTargets();
    expect([...node.dialed.keys()]).not.toEqual([first]);
    expect(node.dialed.size).toBe(1);
  });

  it("A node is dialed at its new address after it has announced one", () => {
    const node = new Node([], 1);
    node.book.add(record(10), keyOf(9), "public");
    node.out.chooseDialTargets();
    node.book.add(record(10, START + 1, [publicAddress(77)]), keyOf(10), "public");
    node.out.onAddressesChanged(keyOf(10));
    expect([...node.dialed]).toEqual([[keyOf(10), [publicAddress(77)]]]);
  });

  it("Proven and other nodes are chosen alternately", () => {
    const node = filled(8);
    for (let n = 10; n < 20; n++) node.book.onOutboundLink(keyOf(n));
    node.out.chooseDialTargets();
    const proven = [...node.dialed.keys()].filter((key) => key < keyOf(20));
    expect(proven).toHaveLength(4);
  });
});
