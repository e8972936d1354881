import { browserSigner, CairnClient, hasBrowserSigner, newPasskeySigner, passkeySigner } from "cairn-ledger/client";
import { LightClient } from "cairn-ledger/client/light";
import type board from "../src/application.ts";
import type { Notice } from "../src/application.ts";

// vite.config.ts defines these constants.
declare const NODES: string[];
declare const GENESIS: string;
declare const TOKEN: string | undefined;

const $ = <E extends HTMLElement>(selector: string, root: ParentNode = document) => root.querySelector<E>(selector)!;
const client = new CairnClient(NODES, { token: TOKEN });
let app = client.for<typeof board>("board");
let me: string | undefined;
let notices: (Notice & { id: number })[] = [];
let stopWatching: (() => void) | undefined;

async function signIn(keyName = "default") {
  const signer = await browserSigner(keyName);
  app = client.for<typeof board>("board", { signer });
  $("#sign-in").hidden = true;
  stopWatching?.();
  const account = `member-${signer.publicKey.slice(0, 4)} ${signer.publicKey} --roles member`;
  $("#join code").textContent = `npx --no cairn accounts add ${account} --key ann --url ${NODES[0]}`;
  stopWatching = app.live.statusOfKey({ key: signer.publicKey }, ({ name, isUsed }) => {
    // A key gets an account only once. The ended key is not deleted, because the node's answer may be false.
    if (isUsed && name === null) return void act($("#sign-in"), () => signIn(`after ${signer.publicKey}`));
    me = name ?? undefined;
    $("#account").textContent = me ? `Signed in as ${me}` : "Waiting for an account";
    $("#ended").hidden = keyName === "default";
    $("#join").hidden = $("#passkey").hidden = me !== undefined;
    $("#post").hidden = me === undefined;
    showNotices();
  });
}

async function post(form: HTMLFormElement) {
  const data = new FormData(form);
  await app.submit.post({ text: data.get("text") as string, minutes: Number(data.get("minutes")) });
  form.reset();
}

/** Checks a notice against the genesis, without trusting the node that has shown it. */
async function prove(id: number, shown: Notice): Promise<string> {
  const light = await LightClient.open(JSON.parse(GENESIS), NODES, { token: TOKEN });
  const { value, height } = await light.entry<Notice>("notices", id);
  if (value?.text !== shown.text || value.by !== shown.by || value.until !== shown.until)
    throw new Error(`The chain does not have this notice after block ${height}.`);
  return `✓ Proven after block ${height} of chain ${light.genesis.chainId.slice(0, 8)}`;
}

function showNotices() {
  const items = notices.map(({ id, ...notice }) => {
    const item = $("li", document.importNode($<HTMLTemplateElement>("#notice").content, true));
    const until = new Date(notice.until).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
    $("p", item).textContent = notice.text;
    $("small", item).textContent = `${notice.by} · until ${until}`;
    $(".remove", item).hidden = notice.by !== me;
    onClick($(".remove", item), () => app.submit.remove({ id }));
    onClick($(".check", item), async () => {
      $("output", item).textContent = "";
      $("output", item).textContent = await prove(id, notice);
    });
    return item;
  });
  $("#notices").replaceChildren(...items);
}

/** Runs an action while its button is disabled, and shows its error. */
async function act(button: HTMLButtonElement, action: () => Promise<unknown>) {
  button.disabled = true;
  $("#error").textContent = "";
  await action().catch((error: Error) => ($("#error").textContent = error.message));
  button.disabled = false;
}

function onClick(button: HTMLButtonElement, action: () => Promise<unknown>) {
  button.onclick = () => act(button, action);
}

app.live.current(
  {},
  (answer) => {
    notices = answer;
    $("#offline").textContent = "";
    showNotices();
  },
  { onError: (error) => ($("#offline").textContent = `The list may be out of date: ${error.message}`) },
);
$("#post").onsubmit = (event) => {
  event.preventDefault();
  void act($("#post button"), () => post($("#post")));
};
onClick($("#sign-in"), signIn);
// The key of a passkey survives when the browser's storage is cleared.
onClick($("#passkey"), () => passkeySigner({ keepAs: "default" }).then(() => signIn()));
onClick($("#new-passkey"), () => newPasskeySigner("Notice board", { keepAs: "default" }).then(() => signIn()));
void act($("#sign-in"), async () => (await hasBrowserSigner()) && signIn());
