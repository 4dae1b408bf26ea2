// The runbook, and the links from problems to its entries. The server embeds docs/reference/runbook.md, so the links work in a
// network without access to the internet.
import { Lexer, type MarkedToken, type Token } from "marked";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type MirrorEvent, type RunbookEntry, selectedName, selectedRoute } from "./api";
import { routeLink } from "./router";

const eventEntries: Partial<Record<MirrorEvent["type"], RunbookEntry>> = {
  range_skipped: "CausewayRecordsLost",
  target_changed: "data_loss",
  source_diverged: "data_loss",
  source_truncated: "data_loss",
  topic_recreated: "data_loss",
  topic_deleted: "topic_not_mirrored",
  checkpoint_missing: "CausewayDataAtRisk",
  duplicates_possible: "CausewayDataAtRisk",
  foreign_writer: "partition_halted",
  partition_halted: "partition_halted",
  transaction_stalled: "open_transaction",
  config_conflict: "misconfigured",
  pattern_matches_nothing: "misconfigured",
  acl_sync_failed: "sync_failed",
  group_sync_failed: "sync_failed",
  source_written_after_cutover: "stranded_records",
  lease_lost: "state_unavailable",
  disk_full: "CausewayDataAtRisk",
  spill_failed: "maintenance_needed",
  spill_corrupt: "maintenance_needed",
  spill_set_aside: "maintenance_needed",
  certificate_expiring: "maintenance_needed",
};

/** Returns the name of the runbook entry for an event, if the event is a problem that has an entry. */
export const entryOfEvent = (e: MirrorEvent): RunbookEntry | undefined => (e.severity === "info" ? undefined : eventEntries[e.type]);

/** Links to the runbook entry of a condition, for the given route or else the selected one. `named` shows the condition. */
export function RunbookLink({ entry, route, named }: { entry: string | undefined; route?: string; named?: boolean }): JSX.Element | null {
  if (!entry) return null;
  return (
    <a class="runbook-link" {...routeLink(route ?? selectedRoute(), "#/runbook?entry=" + entry.toLowerCase())} title={"Runbook entry " + entry}>
      {named ? entry : "Runbook"}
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
  if (tokens === "failed") return <p class="error-text">Failed to load the runbook from the server. It is the file docs/reference/runbook.md in the source code.</p>;
  return (
    <article class="panel runbook">
      <RouteHint />
      {tokens ? render(tokens) : "Loading…"}
    </article>
  );
}

/** Converts Markdown tokens to elements. No text is ever interpreted as HTML. */
function render(tokens: Token[]): ComponentChildren {
  return (tokens as MarkedToken[]).map((t) => {
    switch (t.type) {
      case "heading": {
        if (t.depth === 1) return null; // the page has its own title
        const Heading = t.depth > 2 ? "h3" : "h2";
        return <Heading id={"entry-" + t.text.toLowerCase().replaceAll(" ", "-")} tabIndex={-1}>{t.text}</Heading>;
      }
      case "html": // the comments that mark the generated part
        return null;
      case "paragraph":
        return <p>{render(t.tokens)}</p>;
      case "list": {
        const items = t.items.map((item) => <li>{render(item.tokens)}</li>);
        return t.ordered ? <ol>{items}</ol> : <ul>{items}</ul>;
      }
      case "table":
        return (
          <table>
            <thead>
              <tr>{t.header.map((cell) => <th scope="col">{render(cell.tokens)}</th>)}</tr>
            </thead>
            <tbody>{t.rows.map((row) => <tr>{row.map((cell) => <td>{render(cell.tokens)}</td>)}</tr>)}</tbody>
          </table>
        );
      case "code":
        return <pre tabIndex={0}>{t.text}</pre>;
      case "codespan":
        return <code>{t.text}</code>;
      case "strong":
        return <strong>{render(t.tokens)}</strong>;
      case "em":
        return <em>{render(t.tokens)}</em>;
      case "link": // the server has no other documents, so name their files instead of linking to them
        if (t.href.startsWith("#")) return <a href={"#/runbook?entry=" + t.href.slice(1)}>{render(t.tokens)}</a>;
        return [render(t.tokens), <small> ({t.href.includes("://") ? t.href : repositoryPath(t.href)})</small>];
      case "text":
        return t.tokens ? render(t.tokens) : t.text;
      default:
        return t.raw;
    }
  });
}

/** Returns the path in the source code that a relative link of the runbook refers to. */
const repositoryPath = (href: string): string => new URL(href, "file:///docs/reference/").href.slice("file:///".length);

/** Shows how the commands of the runbook select the route. */
function RouteHint(): JSX.Element | null {
  const name = selectedName();
  if (!/^[\w.-]+$/.test(name)) return null; // the name comes from the URL, and must not inject shell syntax
  return (
    <p>
      If the deployment has several routes, add <code>--route {name}</code> to the commands that change a route.
    </p>
  );
}
