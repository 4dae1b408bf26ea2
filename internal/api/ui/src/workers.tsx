// The workers view: the load of each worker, and recent membership changes and rebalances.
import type { JSX } from "preact";
import { ActionButton } from "./dialog";
import { type RouteInfo, type Status, type Worker, routeTitle } from "./api";
import { drainWorker, enableWorker, capabilities, rebalance } from "./actions";
import { bytesPerSecond, exact, firstNames, perSecond } from "./format";
import { type PollResult, useEvents } from "./polling";
import { Badge, EventLine, Placeholder, Panel, Stat } from "./components";

const membershipEvents = new Set(["rebalance_started", "rebalance_finished", "worker_joined", "worker_lost", "leader_changed", "lease_lost", "drain_incomplete"]);
const shown = 50;

export function Workers({ status, routes, workers }: { status: Status; routes: RouteInfo[]; workers: PollResult<Worker[]> }): JSX.Element {
  const events = useEvents(routes.map((r) => r.key));
  const can = capabilities(status).workers;
  const recent = (events.data ?? []).filter((e) => membershipEvents.has(e.type)).slice(0, shown);
  const maxPartitions = Math.max(1, ...(workers.data ?? []).map((w) => w.partitions));
  return (
    <>
      <Panel title="Workers" id="workers" aside={can && routes.length === 1 && <ActionButton label="Rebalance" action={rebalance} />}>
        <dl class="stats">
          {[...new Set(routes.map((r) => r.status.leader))].map((id) => (
            <Stat key={id} name="Leader" value={id || "unknown"} note={"of " + firstNames(routes.filter((r) => r.status.leader === id).map((r) => routeTitle(r.key)))} />
          ))}
          <Stat name="This page is served by" value={status.id} note={`${status.role} ${status.version}`} />
        </dl>
        {workers.data && workers.data.length > 0 ? (
          <div class="scroll">
            <table class="wide">
              <thead>
                <tr>
                  {["Worker", "State", "Address", "Version", "Partitions", "Records", "Bytes", ...(can ? ["Actions"] : [])].map((name) => (
                    <th key={name} scope="col">
                      {name}
                    </th>
                  ))}
                </tr>
              </thead>
              <tbody>
                {workers.data.map((w) => (
                  <tr key={w.id}>
                    <th scope="row">{w.id}</th>
                    <td data-label="State">
                      <Badge state={w.state} />
                      {w.reason && <small class="reason">{w.reason}</small>}
                    </td>
                    <td data-label="Address" class="whole">
                      {w.address ?? "unknown"}
                    </td>
                    <td data-label="Version">{w.version ?? "unknown"}</td>
                    <td data-label="Partitions">
                      <meter min={0} max={maxPartitions} value={w.partitions} aria-hidden="true" /> {exact(w.partitions)}
                    </td>
                    <td data-label="Records" class="number">
                      {perSecond(w.records_per_second)}
                    </td>
                    <td data-label="Bytes" class="number">
                      {bytesPerSecond(w.bytes_per_second)}
                    </td>
                    {can && (
                      <td data-label="Actions">
                        {w.state === "draining" ? <ActionButton label="Enable" of={w.id} action={() => enableWorker(w.id)} /> : <ActionButton label="Drain" of={w.id} action={() => drainWorker(w.id)} />}
                      </td>
                    )}
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        ) : (
          <Placeholder error={workers.error} empty={workers.data && "No worker has joined this deployment yet."} />
        )}
        {status.role === "worker" && <p class="quiet">This is one worker of a deployment. Open a controller's web UI to see all workers and to make changes.</p>}
      </Panel>
      {status.role === "controller" && (
        <Panel title="Rebalances" id="rebalances">
          {recent.length > 0 ? (
            <ul class="events">
              {recent.map((e) => (
                <EventLine key={e.routeKey + e.id} of={e} withRoute={routes.length > 1} />
              ))}
            </ul>
          ) : (
            <Placeholder error={events.error} empty={events.data && "No recent events are about workers or rebalances."} />
          )}
        </Panel>
      )}
    </>
  );
}
