// The runbook, and the links from problems to its entries. The server embeds docs/runbook.md, so the links work in a
// network without access to the internet.
import { Lexer, type MarkedToken, type Token } from "marked";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type MirrorEvent, selectedRoute } from "./api";
import { routeLink } from "./router";

const stateAlerts: Record<string, string> = {
  halted: "CausewayPartitionHalted",
  degraded: "CausewayRouteDegraded",
  unassigned: "CausewayPartitionUnmirrored",
  suspended: "CausewaySuspended",
  stopped: "CausewayDown",
};

/** Returns the runbook entry for a state of a route or a partition, if that state is a problem. */
export const alertOfState = (state: string): string | undefined => stateAlerts[state];

const eventAlerts: Record<string, string> = {
  range_skipped: "CausewayDataSkipped",
  target_changed: "CausewayTargetChanged",
  source_diverged: "CausewaySourceChanged",
  source_truncated: "CausewaySourceChanged",
  topic_recreated: "CausewaySourceChanged",
  topic_deleted: "CausewaySourceChanged",
  checkpoint_missing: "CausewaySourceChanged",
  foreign_writer: "CausewayForeignWriter",
  duplicates_possible: "CausewayDuplicatesPossible",
  partition_halted: "CausewayPartitionHalted",
  route_degraded: "CausewayRouteDegraded",
  transaction_stalled: "CausewayTransactionStalled",
  config_conflict: "CausewayDataAtRisk",
  pattern_matches_nothing: "CausewayDataAtRisk",
  acl_sync_failed: "CausewaySyncStale",
  group_sync_failed: "CausewayGroupSyncStale",
  source_written_after_cutover: "CausewaySourceWrittenAfterCutover",
  worker_lost: "CausewayWorkerLost",
  lease_lost: "CausewaySuspended",
  spill_failed: "CausewaySpillFails",
  spill_corrupt: "CausewaySpillFails",
  spill_set_aside: "CausewaySpillFails",
  certificate_expiring: "CausewayCertificateExpires",
};

/** Returns the runbook entry for an event, if the event is a problem that has an entry. */
export function alertOfEvent(e: MirrorEvent): string | undefined {
  if (e.type === "disk_full") return e.severity === "error" ? "CausewayDiskFull" : "CausewaySpillFull";
  return e.severity === "info" ? undefined : eventAlerts[e.type];
}

/** Links to the runbook entry of an alert, for the given route or else the selected one. It renders nothing without an alert. */
export function RunbookLink({ alert, route }: { alert: string | undefined; route?: string }): JSX.Element | null {
  if (!alert) return null;
  return (
    <a class="runbook-link" {...routeLink(route ?? selectedRoute(), "#/runbook?entry=" + alert.toLowerCase())} title={"Runbook entry " + alert}>
      Runbook
    </a>
  );
}

/** Shows the runbook, scrolled to an entry. It needs no API request, so it also works while there is no leader. */
export function Runbook({ entry }: { entry: string }): JSX.Element {
  const [tokens, setTokens] = useState<Token[] | "failed">();
  useEffect(() => {
    fetch("runbook.md")
      .then(async (response) => setTokens(response.ok ? Lexer.lex(await response.text()) : "failed"))
      .catch(() => setTokens("failed"));
  }, []);
  useEffect(() => {
    const heading = document.getElementById("entry-" + entry);
    heading?.focus();
    heading?.scrollIntoView();
  }, [tokens, entry]);
  if (tokens === "failed") return <p class="error-text">Failed to load the runbook from the server. It is the file docs/runbook.md in the source code.</p>;
  return <article class="panel runbook">{tokens ? render(tokens) : "Loading…"}</article>;
}

/** Converts Markdown tokens to elements. No text is ever interpreted as HTML. */
function render(tokens: Token[]): ComponentChildren {
  return (tokens as MarkedToken[]).map((t) => {
    switch (t.type) {
      case "heading":
        if (t.depth === 1) return null; // the page has its own title
        return t.depth > 2 ? <h3>{t.text}</h3> : <h2 id={"entry-" + t.text.toLowerCase()} tabIndex={-1}>{t.text}</h2>;
      case "paragraph":
        return <p>{render(t.tokens)}</p>;
      case "list": {
        const items = t.items.map((item) => <li>{render(item.tokens)}</li>);
        return t.ordered ? <ol>{items}</ol> : <ul>{items}</ul>;
      }
      case "code":
        return <pre tabIndex={0}>{withRoute(t.text)}</pre>;
      case "codespan":
        return <code>{t.text}</code>;
      case "strong":
        return <strong>{render(t.tokens)}</strong>;
      case "em":
        return <em>{render(t.tokens)}</em>;
      case "link": // the server has no other documents, so name their files instead of linking to them
        if (t.href.startsWith("#")) return <a href={"#/runbook?entry=" + t.href.slice(1)}>{render(t.tokens)}</a>;
        return [render(t.tokens), <small> ({t.href.includes("://") ? t.href : "docs/" + t.href})</small>];
      case "text":
        return t.tokens ? render(t.tokens) : t.text;
      default:
        return t.raw;
    }
  });
}

/** Adds the selected route to the commands that refer to one route, so that they can be pasted. */
function withRoute(commands: string): string {
  const route = selectedRoute();
  if (!/^[\w.-]+$/.test(route)) return commands; // the name comes from the URL, and must not inject shell syntax
  return commands.replace(/^causeway (?!routes |config |version)[^\n#|\\]*$/gm, (line) => (line.includes("--route") ? line : `${line} --route ${route}`));
}
