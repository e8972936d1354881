/** A clerk signs in, and files claims with a key that never leaves the browser. */
import { browserSigner, CairnClient, forgetBrowserSigner } from "/client.js";

const find = (id) => document.getElementById(id);
const say = (text) => (find("message").textContent = text);

async function post(path, body = {}) {
  const response = await fetch(path, { method: "POST", body: JSON.stringify(body) });
  const answer = await response.json();
  if (!response.ok) throw Object.assign(new Error(answer.message), { code: answer.code });
  return answer;
}

async function signIn() {
  const { url, ...begun } = await post("/begin");
  sessionStorage.clear();
  sessionStorage.begun = JSON.stringify(begun);
  location.assign(url);
}

async function finishSignIn() {
  const begun = { ...JSON.parse(sessionStorage.begun), search: location.search };
  delete sessionStorage.begun;
  history.replaceState(null, "", "/");
  const { publicKey } = await browserSigner();
  try {
    sessionStorage.node = JSON.stringify(await post("/finish", { ...begun, key: publicKey }));
  } catch (error) {
    if (error.code !== "KEY_TAKEN") throw error;
    // Another clerk has used this browser, and a key belongs to one account for ever.
    await forgetBrowserSigner();
    await signIn();
  }
}

/** The key has no copy, so its deletion ends the login. Open tabs hold it in memory until they reload. */
async function signOut() {
  await forgetBrowserSigner();
  new BroadcastChannel("sign-out").postMessage(null);
}

async function showClaimForm() {
  const { url, token } = JSON.parse(sessionStorage.node);
  const signer = await browserSigner();
  const app = new CairnClient(url, { token }).for("claims", { signer });
  const showAccount = (account) => {
    find("account").textContent = account?.name ?? "";
    find("claim").hidden = account === null;
    find("sign-in").hidden = account !== null;
    say(account === null ? "Your login has ended." : "");
  };
  app.live.accountOfKey({ key: signer.publicKey }, showAccount, { onError: (error) => say(error.message) });
  find("claim").onsubmit = async (event) => {
    event.preventDefault();
    const { result } = await app.submit.file({
      number: find("number").value,
      cents: find("cents").valueAsNumber,
      salt: crypto.randomUUID(),
    });
    say(`The claim ${result} is filed.`);
  };
}

addEventListener("unhandledrejection", ({ reason }) => say(reason.message));
new BroadcastChannel("sign-out").onmessage = () => {
  sessionStorage.clear();
  location.reload();
};
find("sign-in").onclick = signIn;
find("sign-out").onclick = signOut;
try {
  if (location.search && sessionStorage.begun) await finishSignIn();
  if (sessionStorage.node) await showClaimForm();
} catch (error) {
  say(error.message);
}
find("sign-in").disabled = false;
