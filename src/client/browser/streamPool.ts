/**
 * Browser replacement for streamPool.ts. Browsers cannot send a request body while reading the response, so the client
 * uses plain requests.
 */
export const STREAMED_BATCH_MAX = 0;

export class StreamPool {
  submit(): undefined {
    return undefined;
  }
}

export function isSmallEnoughToStream(): boolean {
  return false;
}
