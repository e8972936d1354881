/** Chooses the token for each request to a node: the one that the program has given, or else the node's local token. */
import { LocalToken, type RequestTarget } from "./localToken.ts";

export type { RequestTarget };

export interface Access {
  findTarget(): RequestTarget;
  /** Sends a request, and again if the node has refused it because it has just started with a new local token. */
  send<Answer>(
    sendTo: (target: RequestTarget) => Promise<Answer>,
    statusOf: (answer: Answer) => number | undefined,
  ): Promise<Answer>;
}

export function openNodeAccess(given: RequestTarget): Access {
  const localToken = new LocalToken(given.url);
  const findTarget = (): RequestTarget => {
    const local = localToken.find();
    // The local token takes its safe way also if the program has read it from the node's directory.
    return local !== undefined && (given.token ?? local.token) === local.token ? local : given;
  };
  return {
    findTarget,
    async send(sendTo, statusOf) {
      const target = findTarget();
      const answer = await sendTo(target);
      if (statusOf(answer) !== 401) return answer;
      const renewed = findTarget();
      return renewed.token === target.token ? answer : sendTo(renewed);
    },
  };
}
