// The gateways that follow the route, and their clients.
import type { JSX } from "preact";
import type { RouteInfo, Schemas } from "./api";
import { Panel, Placeholder } from "./components";
import { ActionButton } from "./dialog";
import { clock, exact } from "./format";
import { clientCells, clientHead } from "./plan";
import { usePoll } from "./polling";
import { Explained, Table } from "./table";

export function Gateways({ info }: { info: RouteInfo }): JSX.Element {
  const { data, error } = usePoll<Schemas["GatewayList"]>("gateways", 1000);
  const gateways = data?.gateways ?? [];
  const cells = (g: (typeof gateways)[number]) => [
    g.id,
    g.instance,
    g.address,
    <Explained state={g.state} reason={g.problems?.join("; ")} />,
    g.cluster || "unknown",
    exact(g.clients?.length ?? -1),
    g.last_seen ? clock(g.last_seen) : "unknown",
    g.state === "unresponsive" ? <Remove id={g.id} instance={g.instance} /> : "–",
  ];
  const clients = gateways.flatMap((g) => (g.clients ?? []).map((client) => ({ client, gateway: g.id })));
  const move = info.status.route.promoted ? (
    <a href="#/failover?action=failback">Mirror back to {info.source}</a>
  ) : (
    <a href="#/failover?action=reverse">Move the clients to {info.target}</a>
  );
  return (
    <Panel title="Gateways" id="gateways" aside={gateways.length > 0 && move}>
      {gateways.length === 0 && <Placeholder error={error} empty={data && "No gateway follows this route, so a cutover moves no running clients."} />}
      <Table head={["Gateway", "Instance", "Address", "State", "Active cluster", "Clients", "Last seen", "Action"]} items={gateways} cells={cells} />
      <Table title="Clients" head={[...clientHead, "Gateway", "Connections"]} items={clients} cells={({ client, gateway }) => [...clientCells(client), gateway, exact(client.connections)]} />
    </Panel>
  );
}

function Remove({ id, instance }: { id: string; instance: string }): JSX.Element {
  return (
    <ActionButton
      label="Remove"
      of={id}
      action={() => ({
        title: "Remove gateway " + id,
        description:
          "Cutovers no longer wait for a removed gateway. Make sure that its process has stopped, and that it cannot start again from its state directory. " +
          "Otherwise its clients may write to the old cluster after a cutover.",
        verb: "Remove",
        destructive: true,
        method: "DELETE",
        path: "gateways/" + encodeURIComponent(instance),
        done: `Gateway ${id} is removed.`,
      })}
    />
  );
}
