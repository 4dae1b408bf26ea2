// Small components that several views share.
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { type MirrorEvent, type ApiError, type State } from "./api";
import { clock, exact, plural, recoveryPoint, recoveryTime } from "./format";
import { routeTitle } from "./api";
import { routeLink } from "./router";
import { RunbookLink, entryOfEvent } from "./runbook";

/** Partition states, most severe first. */
export const states: State[] = ["halted", "degraded", "unassigned", "suspended", "stopped", "starting", "padding", "draining", "paused", "promoted", "retired", "mirroring"];

const symbols: Record<string, string> = {
  halted: "✕",
  error: "✕",
  unreachable: "✕",
  silent: "!",
  gone: "✕",
  failed: "✕",
  skipped: "!",
  earlier: "←",
  exact: "✓",
  promoted: "↑",
  running: "…",
  done: "✓",
  timed_out: "✕",
  ready: "✓",
  "ready with limits": "!",
  "not ready": "✕",
  "not assessed": "–",
  "partial view": "?",
  retired: "■",
  blocked: "✕",
  pending: "→",
  waiting: "…",
  withheld: "‖",
  held: "‖",
  degraded: "!",
  warning: "!",
  suspended: "!",
  unassigned: "?",
  stopped: "■",
  starting: "…",
  padding: "»",
  draining: "↓",
  paused: "‖",
  standby: "–",
  mirroring: "✓",
  active: "✓",
  healthy: "✓",
  forwarding: "✓",
  holding: "‖",
  unresponsive: "✕",
  continues: "✓",
  rejoins: "✓",
  may_repeat: "!",
  reinitializes: "!",
  may_lose: "✕",
  needs_restart: "✕",
  blocks: "✕",
  synced: "✓",
  differs: "!",
  relocated: "!",
  not_selected: "?",
  changed: "✕",
  conflict: "✕",
  info: "·",
};

/** Shows a state as a symbol and a word, so that it does not depend on color alone. */
export function Badge({ state, n, title }: { state: string; n?: number | undefined; title?: string }): JSX.Element {
  return (
    <span class={"badge " + state.replaceAll(" ", "-")} title={title}>
      <span aria-hidden="true">{symbols[state] ?? "·"}</span> {n !== undefined && exact(n) + " "}
      {state}
    </span>
  );
}

/** Shows a text of the catalogue, in which commands are in backquotes. */
export function WithCode({ text }: { text: string }): JSX.Element {
  return <>{text.split("`").map((part, i) => (i % 2 === 1 ? <Code text={part} /> : part))}</>;
}

const longArgument = /(\S{200,})/;

/** Shows a command. A list of a hundred topics would fill the screen, so it is cut off. A click still selects all of it. */
function Code({ text }: { text: string }): JSX.Element {
  const parts = text.split(longArgument);
  if (parts.length === 1) return <code>{text}</code>;
  return (
    <code class="command" title={text}>
      {parts.map((part, i) => (i % 2 === 1 ? <span class="cut">{part}</span> : part))}
    </code>
  );
}

export function StateCounts({ of }: { of: Partial<Record<State, number>> }): JSX.Element {
  return (
    <span class="badges">
      {states.map((s) => (of[s] ? <Badge key={s} state={s} n={of[s]} /> : null))}
    </span>
  );
}

/** Shows the partition counts by state as a stacked bar with labels. */
export function StateBar({ of }: { of: Partial<Record<State, number>> }): JSX.Element {
  const shown = states.filter((s) => of[s]);
  return (
    <div>
      <div class="bar" aria-hidden="true">
        {shown.map((s) => (
          <span key={s} class={"part " + s} style={{ flexGrow: of[s] }} />
        ))}
      </div>
      {shown.length > 0 ? <StateCounts of={of} /> : <p class="quiet">No partitions.</p>}
    </div>
  );
}

export function Stat({ name, value, note }: { name: string; value: string; note?: string | undefined }): JSX.Element {
  return (
    <div class="stat">
      <dt>{name}</dt>
      <dd>{value}</dd>
      {note !== undefined && <dd class="quiet">{note}</dd>}
    </div>
  );
}

/** Shows the time before which the target has every record, and the age of the oldest missing record. */
export function RecoveryPoint({ of }: { of: { recovery_point?: string; recovery_point_seconds: number } }): JSX.Element {
  return (
    <span title="The target has every record written before this time.">
      {recoveryTime(of.recovery_point)} {of.recovery_point && of.recovery_point_seconds >= 1 && <small>({recoveryPoint(of.recovery_point_seconds)} ago)</small>}
    </span>
  );
}

export function Panel({ title, id, children, aside }: { title: string; id: string; children: ComponentChildren; aside?: ComponentChildren }): JSX.Element {
  return (
    <section class="panel" aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

/** Collapsed details. Their content is built only while they are open. */
export function Details({ title = "Details", children }: { title?: string; children: () => ComponentChildren }): JSX.Element {
  const [open, setOpen] = useState(false);
  return (
    <details class="more" onToggle={(e) => setOpen(e.currentTarget.open)}>
      <summary>{title}</summary>
      {open && children()}
    </details>
  );
}

/** Shows an error, an empty-state message, or a loading message in place of content. */
export function Placeholder({ error, empty }: { error: ApiError | undefined; empty?: string | undefined }): JSX.Element {
  if (error) return <p class="error-text">{error.message}</p>;
  return <p class="quiet">{empty ?? "Loading…"}</p>;
}

/** Returns the detail lines of an event. The reason of a rebalance is split into one line per group of moves. */
function reasons(e: MirrorEvent): string[] {
  if (!e.reason) return [];
  return e.type === "rebalance_started" ? e.reason.split("; ") : [e.reason];
}

/** Renders one event as a list item. `withRoute` adds the name of its route. */
export function EventLine({ of: e, withRoute, children }: { of: MirrorEvent; withRoute?: boolean; children?: ComponentChildren }): JSX.Element {
  return (
    <li class={"event " + e.severity}>
      <time dateTime={e.time}>{clock(e.time)}</time>
      <Badge state={e.severity} />
      <div class="event-text">
        {withRoute && <strong>{routeTitle(e.routeKey)} </strong>}
        <code>{e.type}</code>{" "}
        {e.topic && (
          <a {...routeLink(e.routeKey, "#/topics/" + encodeURIComponent(e.topic))}>
            {e.topic}
            {e.partition !== undefined && "-" + e.partition}
          </a>
        )}{" "}
        {e.actor && <strong>{e.actor} </strong>}
        {e.actor && e.message.startsWith(e.actor + " ") ? e.message.slice(e.actor.length) : e.message}
        {e.first_offset !== undefined && ` (offsets ${e.first_offset} to ${e.last_offset})`}{" "}
        {(e.count ?? 1) > 1 && <span class="badge">{plural(e.count!, "time")}</span>} <RunbookLink entry={entryOfEvent(e)} route={e.routeKey} />
        {reasons(e).map((reason) => (
          <span key={reason} class="reason">
            {reason}
          </span>
        ))}
        {children}
      </div>
    </li>
  );
}

/** A sparkline. Values are ordered oldest first, and null is drawn as a gap. */
export function Spark({ of }: { of: (number | null)[] }): JSX.Element {
  const known = of.filter((v): v is number => v !== null);
  if (known.length < 2) return <span class="quiet">–</span>;
  const max = Math.max(...known);
  const [width, height] = [96, 22];
  let path = "";
  let pen = "M";
  of.forEach((v, i) => {
    if (v === null) {
      pen = "M";
      return;
    }
    path += `${pen}${((i / (of.length - 1)) * width).toFixed(1)} ${(height - 1 - (max > 0 ? v / max : 0) * (height - 3)).toFixed(1)}`;
    pen = "L";
  });
  return (
    <svg class="spark" viewBox={`0 0 ${width} ${height}`} role="img" aria-label={`maximum lag in the last 15 minutes: ${plural(Math.round(max), "record")}`}>
      <path d={path} />
    </svg>
  );
}

/** Buttons for the previous and next page of a list. */
export function Pager({ back, next, onBack, onNext }: { back: boolean; next: boolean; onBack: () => void; onNext: () => void }): JSX.Element | null {
  if (!back && !next) return null;
  return (
    <nav class="pager" aria-label="Pages">
      <button type="button" disabled={!back} onClick={onBack}>
        ← Previous
      </button>
      <button type="button" disabled={!next} onClick={onNext}>
        Next →
      </button>
    </nav>
  );
}
