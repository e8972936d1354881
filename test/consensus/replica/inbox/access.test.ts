import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { checkAccess, SENDER_ROLES } from "../../../../consensus/replica/inbox/access.ts";
import { GOSSIP_MESSAGES } from "../../../../consensus/gossip/messages.ts";
import { type MessageKind, MESSAGES } from "../../../../consensus/replica/protocols.ts";

const MESSAGE_KINDS = Object.keys(MESSAGES);
const STATUSES = ["leader", "follower", "candidate", "recovering", "observer", "halted"];

/** A row of the table in docs/design/network.md. */
interface Row {
  readonly from: readonly string[];
  readonly while: readonly string[];
  readonly by: string;
}

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  anybody: SENDER_ROLES,
  always: STATUSES,
  running: STATUSES.filter((status) => status !== "halted"),
};
/** The code calls a sender and a status "follower", which in the manual is a node without a vote. */
const IN_CODE: Readonly<Record<string, string>> = { "greeted peer": "follower", "non-leader": "follower" };
const inFull = (cell: string): readonly string[] =>
  GROUPS[cell] ?? cell.split(", ").map((word) => IN_CODE[word] ?? word);

/** Reads the rows of docs/design/network.md, by kind of message. */
function documented(): Map<string, Row> {
  const text = readFileSync(new URL("../../../../docs/design/network.md", import.meta.url), "utf8");
  const rows = new Map<string, Row>();
  const begin = text.indexOf("| message | from | while | by |");
  for (const line of text.slice(begin).split("\n").slice(2)) {
    if (!line.startsWith("|")) break;
    const [kinds, from, during, by] = line
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim());
    for (const kind of (kinds as string).replaceAll(/`| \(.*?\)/g, "").split(", ")) {
      expect(rows.has(kind), kind).toBe(false);
      rows.set(kind, { from: inFull(from as string), while: inFull(during as string), by: by as string });
    }
  }
  return rows;
}

describe("The access table", () => {
  const rows = documented();

  it("docs/design/network.md has every kind of message, and no other", () => {
    expect([...rows.keys()].sort()).toEqual([...MESSAGE_KINDS].sort());
  });

  it.each(MESSAGE_KINDS)(
    "%s is accepted from the senders, in the status and by the ways that docs/design/network.md names",
    (kind: MessageKind) => {
      const row = rows.get(kind) as Row;
      expect(MESSAGES[kind].by ?? "link").toBe(row.by);
      for (const sender of SENDER_ROLES)
        for (const status of STATUSES)
          for (const broadcast of [false, true]) {
            const byRight = row.by === "both" || (row.by === "broadcast") === broadcast;
            const accepted = byRight && row.from.includes(sender) && row.while.includes(status);
            const verdict = checkAccess(kind, sender, status, broadcast);
            const what = `${kind} of a ${sender}, ${status}, ${broadcast ? "by broadcast" : "by link"}`;
            expect(verdict === "accept", what).toBe(accepted);
            // Nodes learn at different times who is a producer, and who leads.
            const isOfProducers = row.from.includes("leader") && !row.from.includes("follower");
            const isFault = !byRight || (!row.from.includes(sender) && !isOfProducers);
            expect(verdict === "refuse", what).toBe(isFault);
          }
    },
  );

  it("Consensus messages are accepted from producers only, and a halted node accepts only gossip", () => {
    for (const kind of MESSAGE_KINDS) {
      if (checkAccess(kind, "leader", "halted", false) === "accept") expect(GOSSIP_MESSAGES).toHaveProperty(kind);
      const engines = ["requestVote", "vote", "ack", "heartbeat", "heartbeatReply", "timeoutNow"];
      if (engines.includes(kind)) expect(["producers", "leader"]).toContain(MESSAGES[kind].from);
    }
  });
});
