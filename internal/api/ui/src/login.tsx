// The token prompt for a server that requires the token for reads.
import type { JSX } from "preact";
import { session } from "./api";
import { refresh } from "./polling";

/** Prompts for the token. `rejected` is true if the server rejected the token of the last request. */
export function Login({ rejected }: { rejected: boolean }): JSX.Element {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    session.token = String(new FormData(form).get("token")).trim();
    form.reset();
    refresh();
  };
  return (
    <form onSubmit={submit}>
      <div class="field">
        <label for="login-token">Token</label>
        <input id="login-token" name="token" type="password" autocomplete="off" required pattern="\s*[!-~]+\s*" aria-describedby="login-hint" />
        <small id="login-hint">The token is kept in memory until this page is closed or reloaded.</small>
      </div>
      <p class="error-text" role="alert">
        {rejected ? "The server rejected this token." : ""}
      </p>
      <button type="submit" class="main">
        Sign in
      </button>
    </form>
  );
}
