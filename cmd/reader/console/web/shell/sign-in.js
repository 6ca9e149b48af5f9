// Sign-in with the admin token.
import { messageOf, session, signIn } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { showDialog } from "../ui/dialogs.js";
import { button, field, form, input, notice } from "../ui/widgets.js";

const tokenInput = () =>
  input(null, { type: "password", required: true, autofocus: true, autocomplete: "current-password" });

export const brand = () => h("span.brand", h("img", { src: "/console/static/icon.svg", alt: "" }), "maroon");

/** For a user who may not read anything yet. @param {() => unknown} onSignedIn @param {boolean} expired */
export function signInPage(onSignedIn, expired) {
  const token = tokenInput();
  const status = h("div.dialog-status", expired && notice("info", "Your session has ended."));
  const submit = () =>
    signIn(token.value.trim()).then(onSignedIn, (error) => patch(status, notice("bad", messageOf(error))));
  return h(
    "main.sign-in",
    form(
      "card stack",
      submit,
      brand(),
      h("h1", "Sign in"),
      session.hasToken
        ? [
            h("p.muted", "Enter the token from ", h("code", "admin-token-file"), "."),
            field("Admin token", token),
            status,
            button("Sign in", null, null, { type: "submit", class: "primary" }),
          ]
        : notice(
            "info",
            "This reader needs a client certificate with the role data. Import one into your browser, or give the reader an admin-token-file.",
          ),
    ),
  );
}

/** For a user who reads with a certificate. */
export function signInDialog() {
  const token = tokenInput();
  return showDialog(
    "Sign in",
    [h("p.muted", "Your certificate lets you read. Changes need the admin token."), field("Admin token", token)],
    { label: "Sign in", run: () => signIn(token.value.trim()) },
  );
}
