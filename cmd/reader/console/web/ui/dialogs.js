// Modal dialogs and toasts. <dialog> traps the focus, closes on Escape, and then returns the focus.
/** @import { Child, Tone } from "../types.js" */
import { messageOf, session } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { button, form, notice } from "./widgets.js";

const TOAST_MS = 6000;
export const toasts = h("div.toasts", { "aria-live": "polite" });

/** @param {Tone} tone @param {string} text */
export function toast(tone, text) {
  const element = notice(tone, text);
  toasts.replaceChildren(element);
  setTimeout(() => element.remove(), tone === "good" ? TOAST_MS : 2 * TOAST_MS);
}

/**
 * Shows a dialog, and resolves to whether its action succeeded. Required inputs in the body must be filled in first. If `run` throws,
 * the dialog stays open and shows the error. There is one dialog at a time, so a repeated click cannot queue a second one.
 * @param {string} title @param {Child} body
 * @param {{label: string, danger?: boolean, run: (progress: (text: string) => void) => Promise<unknown>}} [action]
 * @returns {Promise<boolean>}
 */
export function showDialog(title, body, action) {
  if (document.querySelector("dialog[open]")) return Promise.resolve(false);
  const status = h("div.dialog-status");
  const submit =
    action && button(action.label, null, null, { type: "submit", class: action.danger ? "danger" : "primary" });
  const close = button("Close", null, () => dialog.close(), { autofocus: true });
  let running = false;

  async function run() {
    if (!action || running) return;
    running = close.disabled = true;
    submit?.setAttribute("aria-busy", "true");
    try {
      await action.run((text) => patch(status, notice("info", text)));
      dialog.close("done");
    } catch (error) {
      if (dialog.open) patch(status, notice("bad", messageOf(error)));
      else toast("bad", messageOf(error));
    }
    running = close.disabled = false;
    submit?.removeAttribute("aria-busy");
  }

  const content = form("stack", run, h("h2", title), body, status, h("footer.actions", close, submit));
  const dialog = h("dialog", { "aria-label": title }, content);
  const checkInputs = () => submit && (submit.disabled = !content.checkValidity());
  content.addEventListener("input", checkInputs);
  dialog.addEventListener("cancel", (event) => running && event.preventDefault());
  document.body.append(dialog);
  checkInputs();
  dialog.showModal();
  return new Promise((resolve) =>
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "done");
    }),
  );
}

/** Runs something that changes the cluster, if the user may, and reports its error. @param {() => Promise<unknown>} change */
export async function act(change) {
  if (session.canAct) {
    await change().catch((error) => toast("bad", messageOf(error)));
  } else {
    toast(
      "warn",
      session.hasToken
        ? "Sign in with the admin token to make changes."
        : "This console is read-only. To make changes, give the reader and the nodes the same admin-token-file, and sign in.",
    );
  }
}

/** @param {string} text */
export async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    toast("good", "Copied to the clipboard.");
  } catch {
    // pages on plain HTTP have no clipboard, except on localhost
    await showDialog("Copy this text", h("pre.code.select-all", text));
  }
}
