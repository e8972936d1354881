/** Components for live queries and actions. They know nothing of invoices. */
import type { LiveQueryState } from "cairn-ledger/client/react";
import { type ReactNode, useState, useTransition } from "react";

/** Shows the answer of a live query, or why there is none. */
export function Answer<A>({ of, children }: { of: LiveQueryState<A>; children: (answer: A) => ReactNode }) {
  if (of.error) return <p role="alert">{of.error.message}</p>;
  return of.data === undefined ? <p>Loading…</p> : children(of.data);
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
