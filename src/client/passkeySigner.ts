/**
 * Signing keys derived from passkeys. With the WebAuthn PRF extension, a passkey returns the same 32 secret bytes each
 * time, which seed an ordinary Ed25519 key. So the key survives a loss of browser storage, and nodes need no passkey
 * support.
 */
import { storeKeyPair, importPkcs8KeyPair } from "./browserSigner.ts";
import { ClientError, formatShortMessage } from "./errors.ts";
import { explainKeyError, requireSubtleCrypto, type Signer, signerOf } from "./submit/signer.ts";

/** The fixed PRF input. Changing it would change the key that every passkey derives. */
const PRF_INPUT = "cairn/key/1";
/** The bytes that precede the seed of an Ed25519 key in PKCS #8. */
const PKCS8_PREFIX = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];
/** ES256, EdDSA and RS256. The passkey's own signature is not used, so any algorithm will do. */
const ALGORITHMS = [-7, -8, -257];

export interface PasskeyOptions {
  /** The domain to which the passkey belongs, such as a parent of the page's domain (default: the page's domain). */
  readonly domain?: string;
  /** Stores the key for `browserSigner(keepAs)`, replacing any key of that name, so the next visit needs no passkey. */
  readonly keepAs?: string;
}

/**
 * Creates a passkey, and returns a signer for the key derived from it. Call it from a click handler.
 * @param name label of the passkey in the browser's list
 * @throws ClientError ABORTED if the person declines; UNSUPPORTED if the browser or the authenticator lacks PRF
 */
export async function newPasskeySigner(name: string, options: PasskeyOptions = {}): Promise<Signer> {
  const made = await requestPasskey("create", {
    rp: {
      name: options.domain ?? (globalThis as { location?: URL }).location?.hostname ?? name,
      ...(options.domain !== undefined && { id: options.domain }),
    },
    // Use a random user id: a passkey with the same id would replace the earlier one, whose key would be lost.
    user: { id: randomBytes(), name, displayName: name },
    pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: "public-key", alg })),
    authenticatorSelection: { residentKey: "required", userVerification: "required" },
  });
  // Some authenticators evaluate the PRF only at sign-in, so sign in if creating the passkey returned no PRF result.
  const needsSignIn = made.getClientExtensionResults().prf?.results === undefined;
  const allowCredentials = [{ type: "public-key", id: made.rawId }];
  return deriveSigner(needsSignIn ? await requestAssertion(options, { allowCredentials }) : made, options);
}

/**
 * Lets the person choose one of the site's passkeys, and returns its key. Call it from a click.
 * @throws ClientError ABORTED if the person declines or has no passkey; UNSUPPORTED if the authenticator lacks PRF
 * @example
 * import { newPasskeySigner, passkeySigner, type Signer } from "cairn-ledger/client";
 *
 * // The buttons "Sign up" and "Sign in" call these functions. Both give the same key.
 * export const signUp = (): Promise<Signer> => newPasskeySigner("Ann at North");
 * export const signIn = (): Promise<Signer> => passkeySigner();
 */
export async function passkeySigner(options: PasskeyOptions = {}): Promise<Signer> {
  return deriveSigner(await requestAssertion(options), options);
}

/** Requests a passkey assertion. User verification is required, because the PRF returns different bytes without it. */
function requestAssertion({ domain }: PasskeyOptions, more: object = {}): Promise<Passkey> {
  return requestPasskey("get", {
    userVerification: "required",
    ...(domain !== undefined && { rpId: domain }),
    ...more,
  });
}

async function deriveSigner(passkey: Passkey, { keepAs }: PasskeyOptions): Promise<Signer> {
  const seed = new Uint8Array(passkey.getClientExtensionResults().prf?.results?.first ?? new ArrayBuffer(0));
  if (seed.length !== 32) {
    const remedy = "use another authenticator, or browserSigner";
    throw new ClientError("UNSUPPORTED", `this passkey cannot hold a key, since it lacks the extension PRF; ${remedy}`);
  }
  const pkcs8 = Uint8Array.of(...PKCS8_PREFIX, ...seed);
  const pair = await importPkcs8KeyPair(pkcs8).catch(explainKeyError);
  for (const secret of [seed, pkcs8]) secret.fill(0);
  if (keepAs !== undefined) await storeKeyPair(keepAs, pair);
  return signerOf(pair);
}

// The parts of WebAuthn that this file uses. The client compiles without the types of browsers.

interface Passkey {
  readonly rawId: ArrayBuffer;
  getClientExtensionResults(): {
    readonly prf?: { readonly results?: { readonly first: ArrayBuffer } };
  };
}

type Credentials = Record<"create" | "get", (options: { readonly publicKey: object }) => Promise<Passkey>>;

async function requestPasskey(step: keyof Credentials, request: object): Promise<Passkey> {
  requireSubtleCrypto();
  const { navigator } = globalThis as { readonly navigator?: { readonly credentials?: Credentials } };
  if (navigator?.credentials === undefined)
    throw new ClientError(
      "UNSUPPORTED",
      "there are no passkeys here; outside of browsers, use readNodeKey or newSigner",
    );
  const extensions = { prf: { eval: { first: new TextEncoder().encode(PRF_INPUT) } } };
  try {
    return await navigator.credentials[step]({ publicKey: { ...request, challenge: randomBytes(), extensions } });
  } catch (error) {
    if (error instanceof Error && (error.name === "NotAllowedError" || error.name === "AbortError"))
      throw new ClientError("ABORTED", "no passkey was used: the person has declined, or has none for this site");
    const need = "they need https or localhost, and a domain in place of an IP address";
    throw new ClientError("UNSUPPORTED", `passkeys do not work on this page (${formatShortMessage(error)}); ${need}`);
  }
}

function randomBytes(): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(32));
}
