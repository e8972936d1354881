/** Keys in passkeys, with the built client and Chromium's virtual authenticator. */
// @module-tag release
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, describe, expect, test } from "vitest";
import { verifySignature } from "../../../src/system/signatureCheck.ts";
import { addAuthenticator, CHROMIUM, openBrowser } from "../../explorer/browser.ts";

describe.skipIf(CHROMIUM === undefined)("A passkey", async () => {
  if (CHROMIUM === undefined) return;
  const server = createServer(({ url = "" }, response) => {
    if (!/^\/[\w-]+\.js$/.test(url)) return void response.end("<!doctype html>");
    response.setHeader("content-type", "text/javascript");
    response.end(readFileSync(new URL(`../../../dist/browser${url}`, import.meta.url)));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const origin = `http://localhost:${(server.address() as AddressInfo).port}`;
  const browser = await openBrowser();
  afterAll(async () => {
    await browser.close();
    server.close();
  });

  async function open(options: { readonly hasPrf: boolean }) {
    const page = await browser.newPage();
    const authenticator = await addAuthenticator(page, options);
    await page.goto(origin);
    const run = <T>(code: string) => page.evaluate<T>(`import("/client.js").then(async (cairn) => ${code})`);
    return { page, run, ...authenticator };
  }

  test("gives the same key after the site's storage is cleared, and nodes accept its signatures", async () => {
    const { page, run, devtools } = await open({ hasPrf: true });
    const key = await run<string>(`(await cairn.newPasskeySigner("Ann", { keepAs: "default" })).publicKey`);
    expect(await run("(await cairn.browserSigner()).publicKey")).toBe(key);
    await devtools.send("Storage.clearDataForOrigin", { origin, storageTypes: "all" });
    await page.reload();
    expect(await run("cairn.hasBrowserSigner()")).toBe(false);
    const signature = await run<number[]>("[...(await (await cairn.passkeySigner()).sign(new Uint8Array(32)))]");
    expect(verifySignature({ key, digest: new Uint8Array(32), signature: Uint8Array.from(signature) })).toBe(true);
    expect(await run("cairn.hasBrowserSigner()")).toBe(false);
  });

  test("of the same name has another key, and does not replace the first", async () => {
    const { run, devtools, authenticatorId } = await open({ hasPrf: true });
    const make = () => run<string>(`(await cairn.newPasskeySigner("Ann")).publicKey`);
    expect(await make()).not.toBe(await make());
    expect((await devtools.send("WebAuthn.getCredentials", { authenticatorId })).credentials).toHaveLength(2);
  });

  test.each(["{}", "{ prf: {} }", "{ prf: { enabled: false } }", "{ prf: { enabled: true } }"])(
    "that reports %s at its creation, and has PRF at a sign-in, gives its key",
    async (results) => {
      const { page, run } = await open({ hasPrf: true });
      await page.evaluate(`{
        const create = navigator.credentials.create.bind(navigator.credentials);
        navigator.credentials.create = async (options) =>
          Object.assign(await create(options), { getClientExtensionResults: () => (${results}) });
      }`);
      const key = await run(`(await cairn.newPasskeySigner("Ann")).publicKey`);
      expect(await run("(await cairn.passkeySigner()).publicKey")).toBe(key);
    },
  );

  test("that is missing, or lacks PRF, gives an error and no key", async () => {
    const { run } = await open({ hasPrf: false });
    const codeOf = (call: string) => run(`cairn.${call}.catch((error) => error.code)`);
    expect(await codeOf("passkeySigner()")).toBe("ABORTED");
    expect(await codeOf(`newPasskeySigner("Ann", { keepAs: "default" })`)).toBe("UNSUPPORTED");
    expect(await run("cairn.hasBrowserSigner()")).toBe(false);
  });
});
