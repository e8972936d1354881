import { accounts, allow } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";

const noticeSchema = z.object({ text: z.string(), by: z.string(), until: z.int() });
export type Notice = z.infer<typeof noticeSchema>;

const MINUTE_MS = 60_000;
const newNotice = z.object({ text: z.string().min(1).max(280), minutes: z.int().min(1).max(100_000) });

export default application("board", {
  notices: collection(noticeSchema, { keySchema: z.int() }).index("until", ({ until }) => until),
  counters: collection(z.int()),
})
  .use(accounts({ roles: ["member"], inbox: true }))
  .operation("post", newNotice, allow(["member", "admin"]), ({ text, minutes }, state, { caller, time }) => {
    const id = (state.counters.get("notices") ?? 0) + 1;
    state.counters.set("notices", id);
    state.notices.set(id, { text, by: caller.name, until: time + minutes * MINUTE_MS });
    return id;
  })
  .operation("remove", z.object({ id: z.int() }), allow(), ({ id }, { notices }, { caller }) => {
    const notice = notices.get(id) ?? fail("NO_NOTICE", `there is no notice ${id}`);
    if (notice.by !== caller.name) fail("NOT_YOURS", `notice ${id} is by ${notice.by}`);
    notices.delete(id);
  })
  .query("statusOfKey", z.object({ key: z.string() }), ({ key }, { authorNames, namedAccounts }) => {
    // The chain remembers the name of a key that was replaced, or whose account was removed.
    const name = authorNames.get(key)?.name;
    const isValid = name !== undefined && namedAccounts.get(name)?.keys.includes(key) === true;
    return { name: isValid ? name : null, isUsed: name !== undefined };
  })
  .query("current", z.object({}), (_, { notices }, { now }) => {
    const unexpired = notices.by("until").entries({ from: [now + 1], limit: 100 });
    return Array.from(unexpired, ([[, id], notice]) => ({ id, ...notice })).sort((a, b) => b.id - a.id);
  });
