/**
 * Limits how many browser tabs keep a stream open, using Web Locks, because all tabs share six HTTP/1.1 connections to
 * a host.
 */
import type { HttpCaller } from "../request/httpRequest.ts";

interface Page extends EventTarget {
  readonly hidden: boolean;
}

interface WebLocks {
  request<T>(name: string, options: { readonly ifAvailable: true }, work: (lock: unknown) => T): Promise<Awaited<T>>;
}

export function getBrowserDocument(): Page | undefined {
  return (globalThis as { readonly document?: Page }).document;
}

/**
 * Runs `work` under a lock for one connection. Resolves with undefined at once if other tabs hold a third of the
 * connections.
 */
export async function withConnectionLock<T>(
  { nodes, platform }: HttpCaller,
  work: () => Promise<T>,
): Promise<T | undefined> {
  const { locks } = (globalThis as { readonly navigator?: { readonly locks?: WebLocks } }).navigator ?? {};
  // Run without a lock outside browsers, and in insecure contexts, which lack Web Locks.
  if (getBrowserDocument() === undefined || locks === undefined || !Number.isFinite(platform.connections))
    return work();
  for (let slot = 0; slot < Math.floor(platform.connections / 3); slot++) {
    const name = `cairn-live ${nodes.all[0]?.url} ${slot}`;
    const held = async (lock: unknown) => (lock === null ? undefined : { value: await work() });
    // A sandboxed frame is denied Web Locks, so the work then runs without a lock.
    const done = await locks.request(name, { ifAvailable: true }, held).catch(() => held(true));
    if (done !== undefined) return done.value;
  }
  return undefined;
}
