/** Buttons that verify a part of the state in the browser, and that save its proof. */
import { getErrorMessage } from "./nodeApi.ts";
import { createElement } from "./dom.ts";
import { runUnlessBusy } from "./focus.ts";
import { renderSaveProofButton } from "./proofFile.ts";
import type { StateOutcome } from "./verify.ts";

/**
 * Renders the buttons that verify and save a state proof.
 * @param name the proof's subject, used in the file name
 * @param proof fetches an object with the field `proof` from the node
 */
export function renderProofButtons(
  name: string,
  verify: (url: string) => Promise<StateOutcome>,
  proof: () => Promise<object>,
): HTMLElement {
  const button = createElement("button", "quiet", "Verify in this browser");
  const result = createElement("span", "");
  result.id = "result";
  result.setAttribute("role", "status");
  const tell = (kind: string, text: string): void => {
    result.className = kind;
    result.textContent = text;
  };
  button.addEventListener("click", () => {
    runUnlessBusy(button, () =>
      verify(new URL(".", location.href).href.slice(0, -1))
        .then(({ holds, text }) => tell(holds ? "good" : "bad", text))
        .catch((error: unknown) => tell("bad", `cannot be verified in this browser: ${getErrorMessage(error)}`)),
    );
  });
  return createElement("span", "actions", button, renderSaveProofButton(name, proof, result), result);
}
