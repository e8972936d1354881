/** Browser replacement for queryBatcher.ts. Queries that go through `fetch` are never batched. */
import type { HttpCaller } from "../request/httpRequest.ts";

export class QueryBatcher {
  readonly exchange: HttpCaller["exchange"];

  constructor(caller: HttpCaller) {
    this.exchange = (node, request) => caller.exchange(node, request);
  }
}
