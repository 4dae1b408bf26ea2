// The effective configuration of the process that serves this page. The server masks the secrets.
import type { JSX } from "preact";
import type { Status } from "./api";
import { Panel, Placeholder } from "./components";
import { Login } from "./login";
import { usePoll } from "./polling";

export function Config({ status }: { status: Status }): JSX.Element {
  const { data, error } = usePoll<{ yaml: string }>("config", 30_000);
  return (
    <Panel title="Effective configuration" id="config">
      {error?.status === 401 ? (
        <>
          <p>Enter the API token to view the configuration.</p>
          <Login rejected={error.sentToken} />
        </>
      ) : data?.yaml ? (
        <>
          <p class="quiet">
            The process {status.id} uses these settings for this route, including defaults and flags. Secrets are masked. Other processes have their own configuration.
          </p>
          <pre tabIndex={0}>{data.yaml}</pre>
        </>
      ) : (
        <Placeholder error={error} empty={data && "This process was configured with uReplicator's options, and has no YAML configuration."} />
      )}
    </Panel>
  );
}
