import type { Application } from "../../chain/execution/application.ts";

/** Makes an application execute and answer under rules 8, although a test chain has the newest. It must run as trusted code. */
export function underRules8<A extends Application & Required<Pick<Application, "ask">>>(code: A): A {
  const [execute, ask] = [code.execute.bind(code), code.ask.bind(code)];
  return Object.assign(code, {
    execute: (payload, state, context) => execute(payload, state, { ...context, rules: 8 }),
    ask: (name, input, state, context) => ask(name, input, state, { ...context, rules: 8 }),
  } satisfies Partial<Application>);
}
