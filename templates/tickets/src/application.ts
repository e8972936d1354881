import { application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";

const ticketSchema = z.object({
  title: z.string(),
  owner: z.string(),
});

export default application("tickets", {
  tickets: collection(ticketSchema),
  opened: event<{ id: string }>(),
})
  .operation("open", z.object({ id: z.string(), title: z.string() }), ({ id, title }, state, { author }) => {
    if (state.tickets.has(id)) fail("TICKET_EXISTS", `ticket ${id} exists`);
    state.tickets.set(id, { title, owner: author });
    state.opened({ id });
  })
  .operation("close", z.object({ id: z.string() }), ({ id }, { tickets }, { author }) => {
    const ticket = tickets.get(id) ?? fail("NO_TICKET", `there is no ticket ${id}`);
    if (ticket.owner !== author) fail("NOT_YOURS", `ticket ${id} has another owner`);
    tickets.delete(id);
  })
  .query("list", z.object({ after: z.string().default("") }), ({ after }, { tickets }) => [
    ...tickets.entries({ after, limit: 100 }),
  ]);
