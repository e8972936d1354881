/** An application that schedules calls of all kinds: plain ones, failing ones, and ones that repeat or multiply for ever. */
import { z } from "zod";
import { application, collection, event, fail, onlyScheduled } from "../../src/application/index.ts";

const id = z.string();

export const alarms = application("alarms", {
  /** Times at which an alarm has rung. */
  rung: collection<number[]>(),
  /** Whether an alarm had rung when somebody looked. */
  looked: collection<boolean>(),
  rang: event<{ id: string }>(),
})
  .operation(
    "set",
    z.object({
      id,
      at: z.number(),
      call: z.string().default("ring"),
      fails: z.boolean().default(false),
      deadline: z.boolean().default(true),
      steps: z.number().optional(),
    }),
    (input, _, { schedule }) => {
      schedule(
        input.id,
        input.at,
        input.call,
        { id: input.id },
        { deadline: input.deadline, ...(input.steps !== undefined && { steps: input.steps }) },
      );
      if (input.fails) fail("UNDONE", "it fails after scheduling");
    },
  )
  .operation("unset", z.object({ id }), (input, _, { cancel }) => cancel(input.id))
  .operation("look", z.object({ id }), (input, { rung, looked }) => looked.set(input.id, rung.has(input.id)))
  .operation("ring", z.object({ id }), onlyScheduled, (input, state, { time, isSigned }) => {
    state.rung.set(input.id, [...(state.rung.get(input.id) ?? []).slice(-20), time]);
    state.rang(input);
    return { isSigned };
  })
  .operation("jam", z.object({ id }), onlyScheduled, (input, { rung }) => {
    rung.set(input.id, []);
    fail("JAMMED", "it cannot ring");
  })
  .operation("repeat", z.object({ id }), onlyScheduled, (input, _, context) => {
    context.call("ring", input);
    context.schedule(input.id, context.time, "repeat", input, { deadline: false });
  })
  .operation("split", z.object({ id }), onlyScheduled, (input, _, { schedule, time }) => {
    for (const half of [`${input.id}0`, `${input.id}1`])
      schedule(half, time, "split", { id: half }, { deadline: false });
  })
  .operation("count", z.object({ n: z.number() }), () => undefined);
