/** Browser replacement for directRequest.ts. Always returns undefined, so that every request uses `fetch`. */
export function sendDirectly(): undefined {
  return undefined;
}
