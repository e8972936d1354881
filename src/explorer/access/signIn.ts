/** Signing in by a link of `cairn explorer` or by a pasted token, and signing out. */
import { getPageElement } from "../dom.ts";
import { isTokenRefused } from "../nodeApi.ts";
import { readToken, storeToken, watchOtherTabs } from "./storedToken.ts";

const LINK_PREFIX = "#token=";
/** Matches every secret that a node can have. Other text may be invalid in a header. */
const TOKEN_PATTERN = /^[!-~]{1,256}$/;

/** Shows the sign-in page if the node refuses the page, and then waits for a valid token. Later links are taken too. */
export async function ensureSignedIn(): Promise<void> {
  const signedIn = Promise.withResolvers<void>();
  const signIn = async (token: string): Promise<void> => {
    // An old link must not replace a token that is still valid.
    if (!TOKEN_PATTERN.test(token) || (await isTokenRefused(token))) return showRefusal();
    storeToken(token);
    signedIn.resolve();
  };
  watchOtherTabs(signedIn.resolve);
  addEventListener("hashchange", ({ oldURL }) => {
    const token = takeTokenFromAddress(new URL(oldURL).hash);
    if (token !== undefined) void signIn(token);
  });
  const input = getPageElement("token") as HTMLInputElement;
  getPageElement("token-form").addEventListener("submit", (event) => {
    event.preventDefault();
    const pasted = input.value.trim();
    input.value = getPageElement("refusal").textContent = "";
    void signIn(parseLinkToken(URL.parse(pasted)?.hash ?? "") ?? pasted);
  });
  getPageElement("sign-out").addEventListener("click", () => {
    storeToken(undefined);
    location.reload();
  });

  const linked = takeTokenFromAddress("");
  if (linked !== undefined) await signIn(linked);
  if (await hasAccess()) return;
  showSignInPage(true);
  document.title = "Sign in · Cairn";
  input.focus();
  await signedIn.promise;
  showSignInPage(false);
}

/** Asks the node whether the page may read, and deletes a stored token that has ended. */
async function hasAccess(): Promise<boolean> {
  const token = readToken();
  if (!(await isTokenRefused(token))) return true;
  if (token === undefined) return false;
  if (token === readToken()) storeToken(undefined);
  showRefusal();
  return hasAccess();
}

/** Returns the token of a link, and replaces that link by `hash` in the address bar and the tab's history. */
function takeTokenFromAddress(hash: string): string | undefined {
  const token = parseLinkToken(location.hash);
  if (token !== undefined) history.replaceState(null, "", location.pathname + location.search + hash);
  return token;
}

function parseLinkToken(hash: string): string | undefined {
  if (!hash.startsWith(LINK_PREFIX)) return undefined;
  const encoded = hash.slice(LINK_PREFIX.length);
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}

function showSignInPage(isShown: boolean): void {
  document.body.classList.toggle("signed-out", isShown);
  getPageElement("sign-in").hidden = !isShown;
}

function showRefusal(): void {
  getPageElement("refusal").textContent =
    "The node does not accept that token. If the node has restarted, get a new link.";
}

/** Offers to sign out if there is a token to delete. */
export function updateSignOutButton(): void {
  getPageElement("sign-out").hidden = readToken() === undefined;
}
