/** Components for live queries and actions. They know nothing of invoices. */
import { type ReactNode, useEffect, useState, useTransition } from "react";

interface LiveProps<I, A> {
  query: (input: I, onAnswer: (answer: A) => void, options: { onError: (error: Error) => void }) => () => void;
  input: NoInfer<I>;
  children: (answer: NoInfer<A>) => ReactNode;
}

/** Shows the newest answer of a live query, and never that for an earlier input. */
export function Live<I, A>({ query, input, children }: LiveProps<I, A>) {
  const [latest, setLatest] = useState<{ json: string; answer?: A; error?: Error }>();
  const json = JSON.stringify(input);
  useEffect(
    () =>
      query(JSON.parse(json), (answer) => setLatest({ json, answer }), {
        onError: (error) => setLatest({ json, error }),
      }),
    [json],
  );
  if (latest?.json !== json) return <p>Loading…</p>;
  return latest.error ? <p role="alert">{latest.error.message}</p> : children(latest.answer as A);
}

interface ActionProps {
  label: string;
  run: (fields: FormData) => Promise<ReactNode | void>;
  children?: ReactNode;
}

/** Shows a form with one button, and then the result or the error of its action. */
export function Action({ label, run, children }: ActionProps) {
  const [result, setResult] = useState<ReactNode>();
  const [isBusy, start] = useTransition();
  async function runAction(fields: FormData) {
    setResult((await run(fields).catch((error: Error) => <span role="alert">{error.message}</span>)) ?? null);
  }
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        start(() => runAction(new FormData(event.currentTarget)));
      }}
    >
      {children}
      <button disabled={isBusy}>{label}</button>
      {result && !isBusy && <output>{result}</output>}
    </form>
  );
}

export function Pager<C>({ after, next, onTurn }: { after?: C; next?: C | null; onTurn: (after?: C) => void }) {
  return (
    <nav>
      {after && <button onClick={() => onTurn(undefined)}>First page</button>}
      {next && <button onClick={() => onTurn(next)}>Next page</button>}
    </nav>
  );
}
