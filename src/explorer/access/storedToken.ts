/**
 * Keeps the user's token in `localStorage`, which belongs to one origin. A cookie would also go to the other ports of the
 * same host.
 */

/** The key has the page's path, because a proxy can serve several nodes under one origin. */
function getStorageKey(): string {
  return `cairn token ${new URL(".", location.href).pathname}`;
}

/** The token in a browser that forbids storage. It lasts until the page is left. */
let unstoredToken: string | undefined;

export function readToken(): string | undefined {
  try {
    return unstoredToken ?? localStorage.getItem(getStorageKey()) ?? undefined;
  } catch {
    return undefined;
  }
}

/** Stores a token, or deletes the stored one. */
export function storeToken(token: string | undefined): void {
  try {
    if (token === undefined) localStorage.removeItem(getStorageKey());
    else localStorage.setItem(getStorageKey(), token);
    unstoredToken = undefined;
  } catch {
    unstoredToken = token;
  }
}

/** Calls `listener` when another tab stores a token. */
export function watchOtherTabs(listener: () => void): void {
  addEventListener("storage", ({ key, newValue }) => {
    if (key === getStorageKey() && newValue !== null) listener();
  });
}
