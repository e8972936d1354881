/** Stands in for directRequest.ts in web pages, where every request goes through `fetch`. */
export function sendDirectly(): undefined {
  return undefined;
}
