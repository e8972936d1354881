/** Browser replacement for directRequest.ts, by which every request uses `fetch`. */
export function sendDirectly(): undefined {
  return undefined;
}
