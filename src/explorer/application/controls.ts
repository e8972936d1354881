/** Form controls and list helpers shared by the explorer's application views. */
import { getErrorMessage } from "../nodeApi.ts";
import { type Child, createElement, renderLink } from "../dom.ts";
import { runUnlessBusy } from "../focus.ts";

export function renderSelect(
  options: readonly (readonly [value: string, text: string])[],
  chosen: string,
): HTMLSelectElement {
  const made = createElement("select", "");
  for (const [value, text] of options)
    made.append(Object.assign(createElement("option", "", text), { value, selected: value === chosen }));
  return made;
}

export function renderLabelledControl(label: Child, control: HTMLElement): HTMLLabelElement {
  return createElement("label", "", createElement("span", "faint", label), control);
}

/**
 * Creates a form that navigates to the address which a callback returns. If the callback throws, the form shows the
 * message.
 */
export function renderNavigationForm(
  classes: string,
  children: readonly Child[],
  addressOf: () => string,
): HTMLFormElement {
  const fault = createElement("p", "bad");
  fault.setAttribute("role", "alert");
  const form = createElement("form", classes, ...children, fault);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    try {
      const address = addressOf();
      fault.textContent = "";
      // Submitting an unchanged form reloads the view, because the state may have changed.
      if (address === location.hash) dispatchEvent(new Event("reload"));
      else location.hash = address;
    } catch (error) {
      fault.textContent = getErrorMessage(error);
    }
  });
  return form;
}

/** Makes the inputs for a day and a time. `readTime` gives ISO 8601, or an empty text if no day is chosen. */
export function makeTimeFields(
  time = "",
  required = false,
): { readonly fields: HTMLElement[]; readonly readTime: () => string } {
  const day = Object.assign(createElement("input", ""), { type: "date", required });
  const clock = Object.assign(createElement("input", ""), { type: "time" });
  const chosen = new Date(Number(time) || Date.parse(time));
  if (!Number.isNaN(chosen.getTime())) {
    // Convert to the browser's local time, because date and time inputs have no time zone.
    const local = new Date(chosen.getTime() - 60_000 * chosen.getTimezoneOffset()).toISOString();
    [day.value, clock.value] = [local.slice(0, 10), local.slice(11, 16)];
  }
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return {
    fields: [renderLabelledControl("As it was on", day), renderLabelledControl(`Time in ${zone} (optional)`, clock)],
    // Use the end of the chosen minute, so that the view includes all versions written in that minute.
    readTime: () => day.value && new Date(`${day.value}T${clock.value || "23:59"}:59.999`).toISOString(),
  };
}

export function renderTabs(
  label: string,
  names: readonly string[],
  current: string,
  addressOf: (name: string) => string,
): HTMLElement {
  const links = names.map((name) => {
    const tab = renderLink(addressOf(name), name);
    if (name === current) tab.setAttribute("aria-current", "page");
    return tab;
  });
  return Object.assign(createElement("nav", "tabs wrapped", ...links), { ariaLabel: label });
}

/**
 * Loads the first page of a list, and returns a footer with a "More" button.
 * @param showPage appends a page, and returns a summary and whether the list is complete
 */
export async function renderPager(
  showPage: () => Promise<{ readonly note: string; readonly isAll: boolean }>,
): Promise<HTMLElement> {
  const [note, more] = [createElement("span", "faint"), createElement("button", "quiet", "More")];
  const show = async (): Promise<void> => {
    const page = await showPage();
    note.textContent = page.note;
    more.hidden = page.isAll;
  };
  more.addEventListener("click", () => {
    runUnlessBusy(more, () => show().catch((error: unknown) => (note.textContent = getErrorMessage(error))));
  });
  await show();
  return createElement("p", "foot", note, more);
}

/** Replaces content that fails to load by its error message, so that the rest of the page still works. */
export function withErrorFallback(content: Promise<readonly HTMLElement[]>): Promise<readonly HTMLElement[]> {
  return content.catch((error: unknown) => [createElement("p", "bad", getErrorMessage(error))]);
}
