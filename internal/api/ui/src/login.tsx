// The token prompt, and the name and role of the caller. The server enforces the roles; the UI only explains them.
import { type JSX, createContext } from "preact";
import { useContext, useId, useRef, useState } from "preact/hooks";
import { type ApiError, session } from "./api";
import { type Caller, refresh } from "./polling";

export const CallerContext = createContext<Caller | undefined>(undefined);

/** Returns why the caller cannot make changes, if that is so. A caller without a token is prompted for one instead. */
export function useDenial(): string | undefined {
  const caller = useContext(CallerContext);
  if (!caller || caller.role === "operator" || caller.role === "none") return undefined;
  return `The token “${caller.name}” has the ${caller.role} role. Changes and exports need the operator role.`;
}

/** Explains the disabled buttons. A tooltip alone would be invisible on a phone. */
export function Denial(): JSX.Element | null {
  const denial = useDenial();
  return denial ? <p class="quiet">{denial}</p> : null;
}

/** Shows the caller in the header. It shows nothing if the server has no tokens. */
export function Account(): JSX.Element | null {
  const caller = useContext(CallerContext);
  if (caller?.role === "none") return <LoginDialog rejected={caller.sentToken} />;
  if (!caller || caller.name === "anonymous") return null;
  return (
    <span class="account">
      {caller.name} <span class="badge">{caller.role}</span>{" "}
      {caller.sentToken && (
        // A reload discards the token, and the data that was read with it.
        <button type="button" onClick={() => location.reload()}>
          Sign out
        </button>
      )}
    </span>
  );
}

function LoginDialog({ rejected }: { rejected: boolean }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  return (
    <div class="account">
      <button type="button" onClick={() => (setOpen(true), dialog.current?.showModal())}>
        Sign in…
      </button>
      <dialog ref={dialog} aria-label="Sign in" onClose={() => setOpen(false)}>
        <form method="dialog" class="buttons toolbar">
          <h2>Sign in</h2>
          <button>Cancel</button>
        </form>
        {open && <Login rejected={rejected} />}
      </dialog>
    </div>
  );
}

/** Prompts for the token. `rejected` is true if the server rejected the token of the last request. */
export function Login({ rejected }: { rejected: boolean }): JSX.Element {
  const id = useId();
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
        <label for={id}>Token</label>
        <input id={id} name="token" type="password" autocomplete="off" required pattern="\s*[!-~]+\s*" aria-describedby={id + "-hint"} />
        <small id={id + "-hint"}>The token is kept in memory until this page is closed or reloaded.</small>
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

/** Runs one request at a time. `problem` shows its error, or the token prompt. */
export function useRequest(): { busy: boolean; run: (request: () => Promise<void>) => void; problem: JSX.Element } {
  const [busy, setBusy] = useState(false);
  const [failed, setFailed] = useState<{ error: ApiError; request: () => Promise<void> }>();
  const run = (request: () => Promise<void>): void => {
    setBusy(true);
    setFailed(undefined);
    request()
      .catch((error: ApiError) => {
        if (error.status === 401) session.token = "";
        setFailed({ error, request });
      })
      .finally(() => setBusy(false));
  };
  const problem =
    failed?.error.status === 401 ? (
      <div onSubmit={() => run(failed.request)}>
        <p>This action requires an API token.</p>
        <Login rejected={failed.error.sentToken} />
      </div>
    ) : (
      <p class="error-text" role="alert">
        {failed?.error.message}
      </p>
    );
  return { busy, run, problem };
}
