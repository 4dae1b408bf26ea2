// Renders a summary of the server. The CLI prints the same texts, and nothing here adds a verdict. The next commands come
// before the exceptions, because a page is read from its top and a terminal from its end.
import type { ComponentChildren, JSX } from "preact";
import type { RouteKey, Schemas } from "./api";
import { WithCode } from "./components";
import { sentence } from "./format";
import { RunbookLink } from "./runbook";

export type Summary = Schemas["Summary"];

/** The colors of a verdict, worst first. */
export const levels = ["bad", "warn", "pending", "ended", "good"] as const;
export type Level = (typeof levels)[number];
export const levelSymbols: Record<Level, string> = { bad: "✕", warn: "!", pending: "…", ended: "■", good: "✓" };

interface Props {
  of: Summary;
  level: Level;
  subject?: string | undefined; // the route, if the page shows several
  route: RouteKey; // for the links to the runbook
  actions?: ComponentChildren; // shown beside the headline, so that a long list of exceptions cannot push them off the screen
  children?: ComponentChildren;
}

export function SummaryView({ of: s, level, subject, route, actions, children }: Props): JSX.Element {
  return (
    <div class={"health summary " + level}>
      <div class="incident">
        <p role="status">
          <strong>
            <span aria-hidden="true">{levelSymbols[level]}</span> <WithCode text={sentence((subject ? `route ${subject}: ` : "") + s.headline)} />
          </strong>
        </p>
        {actions}
      </div>
      <div class="body">
        <dl class="facts">
          {s.facts?.map((fact) => (
            <Row label={fact.label}>
              <WithCode text={fact.text} />
            </Row>
          ))}
        </dl>
        <dl class="facts next">
          {s.next?.map((next) =>
            next.command ? (
              <Row label={next.label}>
                <code class="command">{next.command}</code>
              </Row>
            ) : (
              <Row label="Next">
                <WithCode text={next.label} />
              </Row>
            ),
          )}
        </dl>
        <dl class="facts exceptions">
          {s.exceptions?.map((e) => (
            <Row label={e.label}>
              <WithCode text={e.text} /> <RunbookLink entry={e.condition} route={route} named />
              {e.remedy && (
                <small class="reason">
                  <WithCode text={e.remedy} />
                </small>
              )}
            </Row>
          ))}
        </dl>
        {s.omitted && (
          <p class="quiet">
            <WithCode text={s.omitted} />
          </p>
        )}
        {children}
      </div>
    </div>
  );
}

function Row({ label, children }: { label: string; children: ComponentChildren }): JSX.Element {
  return (
    <>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </>
  );
}
