// Browser checks for the web UI. Each check prints one line: its name, a tab, and the error message (empty on success).
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { extendRequestTimeouts, launch } from "./launch.mjs";
import { problem, routeList, topologies } from "./routes.mjs";

const { DEMO, ROUTES, CLUSTER, HEALTHY, UNHEALTHY, STANDBY, LEADERLESS, WORKER, MANY, PRIVATE, PROXY, CAUSEWAY_PICTURES } = process.env;
const only = new RegExp(process.env.CAUSEWAY_CHECKS ?? ""); // runs only the checks whose names match
const timeoutMs = 120_000; // the same as testkit.Timeout

const browser = await launch();

const desktop = { width: 1280, height: 800 };
const phone = { width: 390, height: 844 };

// The checks of one server run in order, because some change its state. The checks of different servers run at the same
// time, because most wait for the UI's next refresh.
const queues = new Map();
function check(name, site, ...rest) {
  const server = site === PROXY ? ROUTES : site;
  const done = Promise.resolve(queues.get(server)).then(() => runCheck(name, site, ...rest));
  queues.set(server, done);
  return done;
}

// Runs one check in a new browser context. The check also fails on a console error or a request to another host.
async function runCheck(name, site, hash, run, { viewport = desktop, colorScheme = "light" } = {}) {
  if (!only.test(name)) return;
  const context = await browser.newContext({ viewport, colorScheme, reducedMotion: "reduce" });
  await extendRequestTimeouts(context);
  const page = await context.newPage();
  page.setDefaultTimeout(timeoutMs);
  const errors = [];
  const expected = (text) => / (401|404|409|422|503) /.test(text) || text.includes("ERR_FAILED"); // request errors that the checks provoke
  page.on("console", (m) => m.type() === "error" && !expected(m.text()) && errors.push(m.text()));
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("request", (r) => r.url().startsWith(site) || r.url().startsWith("data:") || errors.push("request to another host: " + r.url()));
  let failure = "";
  try {
    await page.goto(`${site}/ui/#/${hash}`);
    await run(page);
    assert.deepEqual(errors, []);
  } catch (err) {
    failure = String(err.message ?? err);
  }
  console.log(name + "\t" + failure.replaceAll("\n", "\\n"));
  await context.close();
}

const see = (page, text) => page.getByText(text).first().waitFor();
const dialog = (page) => page.getByRole("dialog");
const fill = (page, field, text) => dialog(page).getByLabel(field, { exact: true }).fill(text);
const press = (page, name, exact = true) => page.getByRole("button", { name, exact }).click();
const nav = (page, name) => page.getByRole("navigation", { name: "Views" }).getByRole("link", { name, exact: true }).click();
const fits = async (page) => {
  const { pageWidth, viewportWidth } = await page.evaluate(() => ({ pageWidth: document.documentElement.scrollWidth, viewportWidth: innerWidth }));
  assert.ok(pageWidth <= viewportWidth, `the page is ${pageWidth} px wide, but the viewport is only ${viewportWidth} px`);
};

check("a live mirror: rates, events, topics", DEMO, "", async (page) => {
  await see(page, "Healthy, mirroring");
  await see(page, /has every record written before \d\d:\d\d:\d\d UTC/);
  await page.waitForFunction(() => /[1-9]\d* \/s/.test(document.querySelector(".stats")?.textContent ?? ""));
  await see(page, "topic_discovered");
  assert.equal(await page.locator(".diagram, .map, table.routes").count(), 1); // the only route appears once
  await page.getByRole("navigation", { name: "Views" }).getByRole("link", { name: "Topics" }).click();
  await page.locator("td[data-label='Recovery point']", { hasText: /\d\d:\d\d:\d\d UTC/ }).first().waitFor();
});

check("a live mirror: pause and resume", DEMO, "topics", async (page) => {
  await page.locator("tbody th a").first().click();
  await page.getByRole("button", { name: /^Pause/ }).click();
  await dialog(page).getByRole("button", { name: "Pause" }).click();
  await see(page, /is paused\./);
  await page.locator(".health.warn", { hasText: /partitions are paused/i }).waitFor();
  await page.getByRole("button", { name: /^Resume/ }).click();
  await dialog(page).getByRole("button", { name: "Resume" }).click();
  await page.locator(".health.good").waitFor();
});

check("a live mirror: a rejected action shows the error", DEMO, "topics", async (page) => {
  await page.locator("tbody th a").first().click();
  await page.getByLabel("Actions for partition 0").click();
  await page.getByRole("button", { name: /^Reset .*-0$/ }).click();
  await fill(page, "To", "earliest");
  await dialog(page).getByRole("button", { name: "Reset" }).click();
  await see(page, /Rejected \(409\)/);
});

check("an incident shows its conditions and remedies, and its reasons are collapsed", CLUSTER, "", async (page) => {
  const summary = page.locator(".health.bad", { hasText: /too large for.*Raise the limit/ });
  await summary.getByRole("link", { name: "partition_halted" }).waitFor();
  assert.equal(await page.getByText("connection refused").count(), 1);
  assert.equal(await summary.getByText("record_too_large").count(), 0);
  await summary.getByText("Details", { exact: true }).click();
  await summary.getByText("record_too_large").waitFor();
  await summary.getByText("2 partitions: topic-0003-0, topic-0003-1").waitFor();
  await page.getByRole("region", { name: "Halted partitions" }).getByText("MESSAGE_TOO_LARGE").waitFor();
  await see(page, "partition_halted");
  await see(page, "mirror-3");
});

check("partitions with the same error show it once", UNHEALTHY, "topics/topic-0003", async (page) => {
  const errors = page.getByRole("region", { name: "Partitions" }).getByText("connection refused");
  await errors.first().waitFor();
  assert.equal(await errors.count(), 1);
});

check("a topic lists its rejected records", UNHEALTHY, "topics/topic-0001", async (page) => {
  await press(page, "Show dead letters");
  await page.getByRole("row", { name: /954,120.*INVALID_RECORD.*topic-0001.dead-letter-0, offset 3/ }).waitFor();
});

check("a write prompts for the token", CLUSTER, "", async (page) => {
  await press(page, "Retry topic-0001-2");
  await press(page, "Retry");
  await see(page, "This action requires a token with the operator role.");
  await fill(page, "Token", "wrong");
  await press(page, "Retry");
  await see(page, "The server rejected this token.");
  await fill(page, "Token", "s3cret");
  await press(page, "Retry");
  await see(page, "Retrying topic-0001-2.");
  await page.locator(".health.warn", { hasText: "topic-0003-0 and 1 more" }).waitFor();
  assert.ok(!(await page.content()).includes("s3cret"));
});

check("protected reads prompt for the token", PRIVATE, "topics", async (page) => {
  await page.getByLabel("Token").fill("wrong");
  await press(page, "Sign in");
  await see(page, "The server rejected this token.");
  await page.getByLabel("Token").fill("s3cret");
  await press(page, "Sign in");
  await see(page, "topic-0001");
  assert.ok(!(await page.content()).includes("s3cret"));
});

check("the token prompt keeps its input while the server is unreachable", PRIVATE, "topics", async (page) => {
  await page.getByLabel("Token").fill("s3cret");
  await page.route("**/api/v1/**", (r) => r.abort());
  await see(page, "cannot reach the server");
  await page.unroute("**/api/v1/**");
  await see(page, "Enter an API token");
  assert.equal(await page.getByLabel("Token").inputValue(), "s3cret");
});

// Enters the token and submits the dialog. Later writes from the same page reuse the token.
const withToken = async (page) => {
  await fill(page, "Token", "s3cret");
  await dialog(page).locator("button[type=submit]").click();
};

check("add, move, reset and remove", CLUSTER, "topics", async (page) => {
  await press(page, "Add a topic");
  await fill(page, "Topic", "audit");
  await press(page, "Add");
  await withToken(page);
  await page.getByRole("link", { name: "audit" }).click();
  await page.getByLabel("Actions for partition 1").click();
  await press(page, "Move audit-1");
  await dialog(page).getByLabel("Worker", { exact: true }).selectOption("mirror-2");
  await press(page, "Move");
  await page.locator("tbody tr", { hasText: "mirror-2" }).waitFor();
  await press(page, "Reset audit-1");
  await fill(page, "To", "nowhere");
  await press(page, "Reset");
  await see(page, /Rejected \(422\)/);
  await fill(page, "To", "latest");
  await press(page, "Reset");
  await press(page, "Remove audit");
  await press(page, "Remove");
  await see(page, "is not mirrored here");
  await page.getByRole("link", { name: "Events", exact: true }).click();
  await see(page, "offset reset by an operator: latest");
});

check("the sync plan shows why a change is blocked, and can be filtered", CLUSTER, "sync", async (page) => {
  await page.locator("tbody tr", { hasText: "blocked" }).getByText("POLICY_VIOLATION").waitFor();
  await page.getByLabel("Filter").fill("withheld");
  await page.keyboard.press("Enter");
  await page.getByText("POLICY_VIOLATION").waitFor({ state: "hidden" });
  await see(page, "User:shop WRITE");
});

check("schemas: the worst subject is first, names are escaped, and a state can be selected", CLUSTER, "schemas", async (page) => {
  await see(page, "mode READWRITE");
  await page.locator("tbody tr").first().getByText("another schema with ID 107").waitFor();
  await see(page, "com.example.<b>Address\\u202e");
  await page.getByRole("combobox", { name: "State" }).selectOption("synced");
  await page.getByText("another schema with ID 107").waitFor({ state: "hidden" });
  await see(page, "east.topic-0000-value");
  assert.equal(await page.locator("tbody tr").count(), 1); // the reason "is not synced" does not match
});

check("schemas: the view says why it has no subjects", HEALTHY, "schemas", async (page) => {
  const registry = { cluster: "west", url: "https://registry.west.example" };
  const empty = { items: [], next: "", enabled: true, ended: false, age_seconds: -1, states: {}, source: registry, target: registry };
  for (const [fields, ...texts] of [
    [{ enabled: false }, "--source-registry"],
    [{ ended: true }, "Schema sync has ended"],
    [{ target: { ...registry, error: "connection refused" } }, "has not compared the registries yet", "connection refused"],
  ]) {
    await page.route(/\/api\/v1\/schemas/, (r) => r.fulfill({ json: { ...empty, ...fields } }));
    await page.reload();
    for (const text of texts) await see(page, text);
  }
});

check("drain and enable a worker, and list rebalances", CLUSTER, "workers", async (page) => {
  await press(page, "Drain mirror-2");
  await press(page, "Drain");
  await withToken(page);
  await page.locator("tbody tr", { hasText: "draining" }).waitFor();
  await press(page, "Enable mirror-2");
  await press(page, "Enable");
  await page.getByRole("button", { name: "Drain mirror-2" }).waitFor();
  await see(page, "worker mirror-4 left the cluster");
  const moves = page.locator(".event", { hasText: "rebalance_started" }).last().locator(".reason");
  assert.deepEqual((await moves.allTextContents()).slice(-1), ["topic-0002-3 from mirror-1 to mirror-3 (balance)"]);
  assert.equal(await moves.count(), 4);
  await press(page, "Rebalance");
  await dialog(page).getByRole("button", { name: "Rebalance" }).click();
  await see(page, "reassigning 2 partitions"); // appears without a reload
});

check("the URL holds the sort order and the filter", CLUSTER, "topics?filter=paused", async (page) => {
  await page.getByRole("link", { name: "topic-0005" }).waitFor();
  assert.equal(await page.locator("tbody tr").count(), 1);
  await page.getByLabel("Filter").fill("");
  await page.getByRole("link", { name: "topic-0000" }).waitFor();
  await page.getByRole("button", { name: /^Recovery point/ }).click();
  await page.locator("tbody tr").nth(1).getByRole("link", { name: "topic-0001" }).waitFor(); // after topic-0006, which is unknown
  assert.match(page.url(), /sort=-recovery_point_seconds/);
  await page.goBack();
  await page.locator("tbody tr").first().getByRole("link", { name: "topic-0000" }).waitFor();
});

check("an unknown lag is not shown as 0", CLUSTER, "topics/topic-0006", async (page) => {
  const row = page.locator("tr:has(td[data-label=Lag])").first();
  await row.waitFor();
  assert.deepEqual(await row.locator("td[data-label=Lag], td[data-label='Recovery point age']").allTextContents(), ["unknown", "unknown"]);
});

check("keyboard navigation", CLUSTER, "", async (page) => {
  await see(page, "Recent events");
  const focused = () => page.evaluate(() => document.activeElement.textContent.trim());
  await page.keyboard.press("Tab");
  assert.equal(await focused(), "Skip to content");
  for (let i = 0; i < 40 && (await page.evaluate(() => document.activeElement.getAttribute("href"))) !== "#/workers"; i++) await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Drain mirror-1" }).waitFor();
  assert.equal(await focused(), "Workers");
  for (let i = 0; i < 40 && (await focused()) !== "Drain"; i++) await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await dialog(page).waitFor();
  await page.keyboard.press("Escape");
  await dialog(page).waitFor({ state: "hidden" });
  assert.equal(await focused(), "Drain");
});

check("a standby serves the whole UI", STANDBY, "topics", async (page) => {
  await press(page, "Add a topic");
  await fill(page, "Topic", "forwarded");
  await press(page, "Add");
  await page.getByRole("link", { name: "forwarded" }).waitFor();
  assert.equal(await page.getByRole("link", { name: /leader/ }).count(), 0);
});

check("without a leader the UI says that its view is partial", LEADERLESS, "", async (page) => {
  await page.locator(".health.bad", { hasText: /unreachable/ }).getByText("partial view").first().waitFor();
  await page.locator(".stat", { hasText: /Lag\s*unknown/ }).waitFor();
  await see(page, "workers unknown");
  await nav(page, "Failover");
  await page.getByRole("region", { name: "Start a cutover" }).waitFor();
  await page.locator(".health.bad").getByText("partial view").waitFor();
  assert.equal(await page.getByRole("button", { name: /^Fail over/ }).count(), 0);
});

// Overrides fields of the only route in every response from /api/v1/routes.
const changeRoute = (page, change) =>
  page.route(/\/api\/v1\/routes$/, async (r) => {
    const list = await (await r.fetch()).json();
    Object.assign(list.routes[0].status.route, change);
    if (change.summary) list.routes[0].summary = { headline: change.summary };
    await r.fulfill({ json: list });
  });

check("a source outage shows no lag, and offers the failover on every view", HEALTHY, "", async (page) => {
  await see(page, "Healthy");
  const outage = problem("degraded", "source_unreachable", "error", "source unreachable for 26 s");
  await changeRoute(page, { ...outage, unreachable: "source", lag_records: -1, failover: "ready with limits", failover_possible: true });
  await page.locator(".health.bad", { hasText: "Source unreachable for 26 s" }).waitFor();
  await page.locator(".stat", { hasText: /Lag\s*unknown/ }).waitFor();
  await see(page, "The lag is unknown.");
  assert.equal(await page.getByText(/caught up|All topics lag by less/).count(), 0);
  await nav(page, "Topics");
  await page.locator(".health.bad").getByRole("button", { name: "Fail over to dca1…" }).waitFor();
  await nav(page, "Failover");
  assert.equal(await page.getByLabel("Action").inputValue(), "failover");
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a route that has failed over is not green, and can be retired", HEALTHY, "", async (page) => {
  await changeRoute(page, { ...problem("promoted", "failed_over", "warning", "failed over, not replicated"), promoted: true, lag_records: 0, recovery_point_seconds: -1 });
  await page.locator(".health.warn", { hasText: "Failed over, not replicated" }).waitFor();
  assert.equal(await page.locator(".good, .arrow.flows").or(page.getByText("caught up")).count(), 0);
  assert.match(await page.locator(".diagram .cluster").first().textContent(), /may be unreachable/);
  await page.getByRole("link", { name: "Retire…" }).click();
  assert.equal(await page.getByLabel("Action").inputValue(), "retire");
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a running cutover is in the banner", HEALTHY, "topics", async (page) => {
  await changeRoute(page, { conditions: [{ condition: "cutover_in_progress", code: "cutover_in_progress", severity: "info", scope: "route", message: "" }] });
  await page.locator(".health").getByRole("link", { name: "A cutover is running" }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("the banner shows the verdict, whatever the partitions show", HEALTHY, "", async (page) => {
  await page.locator(".health.good").waitFor();
  await changeRoute(page, { healthy: false });
  await page.locator(".health.warn").waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

// Returns a plan with 10,000 partitions, and 500 groups that all have the same reason.
function largePlan(fields) {
  const partitions = Array.from({ length: 10_000 }, (_, i) => {
    const [topic, partition] = ["topic-" + Math.floor(i / 5), i % 5];
    return { topic, partition, target_topic: topic, target_partition: partition, source_offset: 7, target_offset: 7, missing: -1 };
  });
  const result = { state: "earlier", reason: "the common reason", skips: 0, repeats: -1, repeats_at_most: 889 };
  const groups = Array.from({ length: 500 }, (_, i) => ({ group: "group-" + i, ...result, partitions: partitions.slice(20 * i, 20 * i + 20).map((p) => ({ ...p, ...result })) }));
  const recovery_points = Object.fromEntries(partitions.map((p) => [p.topic, "2026-03-04T19:29:19.9Z"]));
  return { kind: "failover", source: "a", target: "b", steps: [], totals: { topics: 2000 }, summary: { headline: "The answer." }, partitions, groups, recovery_points, ...fields };
}

check("a report of 10,000 partitions is short, and its details are paged", HEALTHY, "failover?id=1", async (page) => {
  await page.route(/\/api\/v1\/cutovers\/1/, (r) => r.fulfill({ json: largePlan({ id: "1", state: "done" }) }));
  await see(page, "The answer.");
  assert.equal(await page.locator("tr").count(), 0);
  await page.getByText("Details", { exact: true }).click();
  await page.getByRole("row", { name: "topic-0 2026-03-04 19:29:19 UTC" }).waitFor();
  await page.getByRole("row", { name: /^group-0 .*earlier 0 889$/ }).waitFor();
  assert.equal(await page.locator("tbody tr").count(), 4 * 25);
  assert.equal(await page.getByText("the common reason").count(), 1);
  await page.getByLabel("Filter Cutover offsets").fill("topic-1999-4");
  await page.getByRole("row", { name: "topic-1999-4 7 topic-1999-4 7 unknown" }).waitFor(); // an unknown loss is not 0
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a running cutover is one line", HEALTHY, "failover?id=1", async (page) => {
  const summary = { headline: "Waiting for producers (4m12s left).", facts: [{ label: "Topics", text: "2,000" }] };
  await page.route(/\/api\/v1\/cutovers\/1/, (r) => r.fulfill({ json: largePlan({ id: "1", state: "running", summary }) }));
  await see(page, "4m12s left");
  await page.getByRole("button", { name: "Cancel the failover" }).waitFor();
  assert.equal(await page.locator("dd, tr").count(), 0);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("the dialog has one checkbox for each risk, and starts the cutover with the accepted risks", HEALTHY, "failover?action=failover", async (page) => {
  const findings = [["records_lost", "first"], ["records_lost", "second"], ["not_checked", "third"]].map(([risk, summary]) => ({ risk, summary }));
  const summary = { headline: "", risks: ["records_lost", "not_checked"].map((risk) => ({ risk, consequence: "Why." })) };
  await page.route(/\/api\/v1\/cutovers\?/, (r) => {
    if (r.request().method() !== "POST") return r.fallback();
    const accepted = (f) => r.request().postDataJSON().accept?.includes(f.risk);
    return r.fulfill({ json: largePlan({ state: "planned", summary, blockers: findings.filter((f) => !accepted(f)), warnings: findings.filter(accepted) }) });
  });
  await press(page, "Show the plan");
  const start = dialog(page).getByRole("button", { name: "Fail over 2,000 topics" });
  const toggle = async (risk, checked) => {
    await dialog(page).getByRole("checkbox", { name: risk }).click();
    await dialog(page).getByRole("checkbox", { name: risk, checked, disabled: false }).waitFor();
  };
  await toggle("records_lost", true);
  assert.deepEqual(await page.locator(".risks ul").allTextContents(), ["First.Second.", "Third."]);
  await toggle("not_checked", true);
  await toggle("records_lost", false);
  assert.ok(await start.isDisabled());
  await toggle("records_lost", true);
  const [request] = await Promise.all([page.waitForRequest((r) => r.method() === "POST"), start.click()]);
  assert.deepEqual(request.postDataJSON().accept, ["not_checked", "records_lost"]);
  assert.equal(request.postDataJSON().dry_run, false);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("the sync view does not call what it cannot compare equal", HEALTHY, "sync", async (page) => {
  const unread = { enabled: true, error: "connection refused" };
  await page.route(/\/api\/v1\/sync\/plan/, (r) => r.fulfill({ json: { items: [], next: "", configs: unread, acls: unread } }));
  await page.reload();
  await see(page, "The differences are unknown.");
  assert.equal(await page.getByText("No differences").count(), 0);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("events are in time order, and repetitions are counted", HEALTHY, "events", async (page) => {
  const event = (id, age, count) => ({ id, first_id: id, time: new Date(Date.now() - age), type: "type" + id, severity: "info", message: "", count });
  await page.route(/\/api\/v1\/events/, (r) => r.fulfill({ json: { items: [event(2, 9000, 1), event(1, 1000, 12)] } }));
  await page.locator(".event:first-child", { hasText: /type1.*12 times/ }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

// Serves a list of events, oldest first, as the server does. The caller may change the list.
const serveEvents = (page, events) =>
  page.route(/\/api\/v1\/events/, (r) => {
    const query = new URL(r.request().url()).searchParams;
    const items = events.filter((e) => e.id > Number(query.get("since"))).reverse();
    return r.fulfill({ json: { items: items.slice(0, Number(query.get("limit"))) } });
  });

check("an event for each of 2,000 topics is one line, and hides no earlier event", MANY, "config", async (page) => {
  const event = (id, fields) => ({ id, first_id: id, time: new Date(1e12 + id), severity: "info", message: "", ...fields });
  const burst = Array.from({ length: 2000 }, (_, i) => event(3 + i, { type: "topic_promoted", topic: "topic-" + i }));
  const events = [event(1, { type: "worker_lost" }), event(2, { type: "route_degraded", severity: "error" }), ...burst];
  await serveEvents(page, events);
  await nav(page, "Overview");
  await see(page, "topic_promoted");
  assert.equal(await page.locator(".event").count(), 1);
  await nav(page, "Workers");
  await see(page, "worker_lost");
  await nav(page, "Events");
  await see(page, "route_degraded");
  assert.equal(await page.locator(".event").count(), 3);

  // A poll reads only the new events. A repetition replaces its earlier entry.
  const poll = page.waitForRequest(/events\?.*since=2002/);
  events.splice(1, 1);
  events.push(event(2003, { type: "route_degraded", severity: "error", first_id: 2, count: 2 }));
  await poll;
  await see(page, "2 times");
  assert.equal(await page.locator(".event").count(), 3);
  await page.getByText("1,999 more").click();
  await page.getByRole("link", { name: "topic-1998" }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a reason of many groups or changes is shown once, and is counted for the page", MANY, "config", async (page) => {
  const rows = (row) => Array.from({ length: 50 }, (_, i) => ({ reason: "the common reason", ...row(i) }));
  const groups = rows((i) => ({ group: "group-" + i, state: "earlier", topics: [] }));
  const changes = rows((i) => ({ kind: "acls", action: "create", name: "acl-" + i, status: "withheld" }));
  await page.route(/\/api\/v1\/groups/, (r) => r.fulfill({ json: { items: groups, next: "more", sync: { enabled: true, states: { earlier: 10_040 }, problems: [] } } }));
  await page.route(/\/api\/v1\/sync\/plan/, (r) => r.fulfill({ json: { items: changes, next: "more", configs: {}, acls: {} } }));
  await nav(page, "Sync");
  await see(page, "50 changes on this page");
  assert.equal(await page.getByText("the common reason").count(), 1);
  await nav(page, "Groups");
  await see(page, "50 groups on this page");
  await see(page, "10,040 earlier"); // a number of things is not rounded
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("the failover view does not export a part of the gaps, and finds every promoted topic", MANY, "config", async (page) => {
  const serve = (path, item) =>
    page.route(path, (r) => {
      const length = Math.min(2000, Number(new URL(r.request().url()).searchParams.get("limit")));
      return r.fulfill({ json: { items: Array.from({ length }, (_, i) => item("topic-" + i)), next: length < 2000 ? "more" : "" } });
    });
  await serve(/\/api\/v1\/gaps\?/, (topic) => ({ cluster_topic: topic, partition: 0, from: 1, to: 2 }));
  await serve(/\/api\/v1\/promotions/, (topic) => ({ topic, at: new Date(), stranded: 0 }));
  await nav(page, "Failover");
  await page.getByRole("region", { name: "Known gaps" }).getByText("causeway gaps export").waitFor();
  assert.equal(await page.getByRole("button", { name: /^(Export|Accept)/ }).count(), 0);
  const promotions = page.getByRole("region", { name: "Promoted topics" });
  await promotions.locator("summary").click();
  await promotions.getByRole("searchbox").fill("topic-1999");
  await promotions.getByRole("rowheader", { name: "topic-1999" }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

// Opens the dialog with a dry run that has the given fields.
async function showPlan(page, fields) {
  await page.route(/\/api\/v1\/cutovers\?/, (r) => {
    if (r.request().method() !== "POST") return r.fallback();
    return r.fulfill({ json: { state: "planned", source: "a", target: "b", steps: [], totals: { topics: 2000 }, ...fields } });
  });
  await press(page, "Show the plan");
  await dialog(page).locator(".summary").waitFor();
}

check("the dialog of a failback that deletes records shows the command that exports them", MANY, "failover?action=failback", async (page) => {
  const summary = { headline: "", next: [{ label: "To start it", command: "causeway failback --accept topic_rebuilt" }] };
  const plan = { kind: "failback", summary, decisions: [{ topic: "orders", action: "rebuild" }] };
  const unique = { topic: "orders", partition: 0, from: 1, to: 2, records: 1 };
  for (const [fields, commands] of [[{ compared: true, unique_records: [unique] }, 1], [{ compared: false }, 1], [{ compared: true }, 0]]) {
    await showPlan(page, { ...plan, ...fields });
    assert.equal(await dialog(page).getByText("causeway failback --accept topic_rebuilt --export-stranded").count(), commands);
    await press(page, "Cancel");
    await page.locator("dialog .summary").waitFor({ state: "detached" });
  }
});

check("the dialog of a rebuild waits for a long comparison, and accepting a risk does not repeat it", MANY, "failover?action=failback-rebuild", async (page) => {
  const unique = [{ topic: "orders", partition: 0, from: 1, to: 2, records: 1 }];
  const plan = { kind: "failback", rebuild: true, state: "planned", steps: [], totals: { topics: 2000 } };
  const comparing = { ...plan, summary: { headline: "" }, warnings: [{ code: "comparing_records" }] };
  const blockers = [{ code: "stranded_records", risk: "stranded_records", summary: "" }];
  const compared = { ...plan, summary: { headline: "", risks: [{ risk: "stranded_records" }] }, compared: true, unique_records: unique, blockers };
  let dryRuns = 0;
  await page.route(/\/api\/v1\/cutovers\?route/, (r) => {
    if (r.request().method() !== "POST") return r.fallback();
    if (r.request().postDataJSON().dry_run) dryRuns++;
    return r.fulfill({ json: dryRuns === 3 ? compared : comparing }); // the server returns each result only once
  });
  await press(page, "Show the plan");
  await see(page, "Nothing has been changed yet.");
  assert.equal(dryRuns, 3);

  const start = dialog(page).locator("button.destructive");
  for (const checked of [true, false, true]) {
    await dialog(page).getByRole("checkbox").click();
    await dialog(page).getByRole("checkbox", { checked }).waitFor();
    assert.equal(await start.isEnabled(), checked);
  }
  const [request] = await Promise.all([page.waitForRequest((r) => r.method() === "POST"), start.click()]);
  const { accept, discard, dry_run } = request.postDataJSON();
  assert.deepEqual({ accept, discard, dry_run, dryRuns }, { accept: ["stranded_records"], discard: unique, dry_run: false, dryRuns: 3 });
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a command with 100 topics leaves the risks on the screen, and is copied in full", MANY, "failover?action=failback", async (page) => {
  const command = `causeway cutovers undo --topics '${Array.from({ length: 100 }, (_, i) => "payments.settlements.topic" + i)}' --route default`;
  const blocker = { label: "blocker", text: "", remedy: `Run \`${command}\`.` };
  await showPlan(page, { kind: "failback", summary: { headline: "", exceptions: [blocker, blocker], risks: [{ risk: "stranded_records" }] } });
  const risk = await dialog(page).getByRole("checkbox").boundingBox();
  assert.ok(risk.y + risk.height <= desktop.height, "the risk is not on the first screen");
  await dialog(page).getByText("causeway cutovers undo").first().click();
  assert.equal(await page.evaluate(() => getSelection().toString()), command);
});

check("a failover that only a working source blocks is not shown as a failure", MANY, "failover?action=failover", async (page) => {
  await showPlan(page, { kind: "failover", summary: { headline: "" }, blockers: [{ code: "source_reachable" }] });
  assert.equal(await dialog(page).locator(".summary.warn").count(), 1);
  assert.ok(await dialog(page).locator("button.destructive").isDisabled());
});

check("idle rates are 0", WORKER, "", async (page) => {
  await changeRoute(page, { records_per_second: 1.2e-24, bytes_per_second: 3e-20, spilled_bytes: 1 });
  await page.locator(".stat", { hasText: "Spilled" }).waitFor();
  assert.match(await page.locator(".stats").textContent(), /Records\s*0 \/s\s*Bytes\s*0 B\/s/);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("a worker offers no actions", WORKER, "topics/topic-0000", async (page) => {
  await page.locator("tbody tr").first().waitFor();
  assert.equal(await page.getByRole("button", { name: /Pause/ }).count(), 0);
  assert.equal(await page.locator("details.menu").count(), 0);
});

check("spilled bytes are shown", WORKER, "", async (page) => {
  await page.route(/\/api\/v1\/(routes|partitions)/, async (r) => {
    const response = await r.fetch();
    await r.fulfill({ contentType: "application/json", body: (await response.text()).replaceAll('"spilled_bytes":0', '"spilled_bytes":2500000') });
  });
  await page.locator(".stat", { hasText: /Spilled\s*2\.5 MB/ }).waitFor();
  await page.goto(`${WORKER}/ui/#/topics/topic-0000`);
  await see(page, "2.5 MB spilled to disk");
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

check("list consumer groups, and force one", MANY, "groups", async (page) => {
  await see(page, /matches no consumer group/);
  assert.deepEqual(await page.locator("tbody th").allTextContents(), ["fraud-detection", "shipping", "analytics", "billing"]);
  await page.getByRole("link", { name: "shipping" }).click();
  await see(page, "1,004,317");
  await press(page, "Force sync");
  await press(page, "Replace");
  await page.locator("tbody .badge.exact").first().waitFor();
});

check("the groups view says when group sync is off", ROUTES, "", async (page) => {
  await page.goto(ROUTES + "/ui/?route=sjc1-dca1#/groups");
  await see(page, /Consumer group sync is off/);
});

check("an unreachable server is reported", WORKER, "", async (page) => {
  await see(page, "Healthy");
  await page.route("**/api/v1/**", (r) => r.abort());
  await page.locator(".health.bad", { hasText: "Status unknown: cannot reach the server" }).waitFor();
  assert.equal(await page.locator(".good:visible, .mirroring:visible, .stats:visible").count(), 0);
  await page.unroute("**/api/v1/**");
  await see(page, "Healthy");
});

check("routes: add, pause, resume and remove", ROUTES, "", async (page) => {
  await see(page, "All 2 routes are healthy.");
  await page.locator(".map .node.unknown", { hasText: "fra1" }).waitFor();
  assert.equal(await page.getByRole("button", { name: /^Remove/ }).count(), 0); // both routes are in the file
  await press(page, "Add a route");
  await fill(page, "Name", "audit");
  await dialog(page).getByLabel("Source cluster").selectOption("fra1");
  await dialog(page).getByLabel("Target cluster").selectOption("dca1");
  await fill(page, "Topics", "audit, audit{1,2}");
  await press(page, "Add");
  await withToken(page);
  await see(page, "All 3 routes are healthy.");
  await press(page, "Pause route audit");
  await press(page, "Pause");
  await page.locator(".map .label.warn", { hasText: "audit" }).waitFor();
  await see(page, "1 of 3 routes is not healthy.");
  await see(page, "Route audit: paused by an operator");
  await press(page, "Resume route audit");
  await press(page, "Resume");
  await page.locator(".map .label.good", { hasText: "audit" }).click();
  await page.locator(".diagram", { hasText: "fra1" }).waitFor();
  await nav(page, "Routes");
  await press(page, "Remove route audit");
  await press(page, "Remove"); // the page was never reloaded, so it still has the token
  await see(page, "All 2 routes are healthy.");
});

check("routes: the selector decides which route a view shows and changes", ROUTES, "topics", async (page) => {
  await page.getByRole("region", { name: "Select a route" }).getByRole("link", { name: "sjc1-dca1" }).click();
  await page.getByRole("link", { name: "orders" }).waitFor();
  await page.getByRole("combobox", { name: /^Route/ }).selectOption("route=dca1-sjc1");
  await page.getByRole("link", { name: "replies" }).waitFor();
  assert.equal(await page.getByRole("link", { name: "orders" }).count(), 0);
  await page.goBack();
  await page.getByRole("link", { name: "orders" }).click();
  await page.reload();
  await press(page, "Resume orders");
  await press(page, "Resume");
  await withToken(page);
  await see(page, "orders was resumed.");
  await nav(page, "Events");
  await page.locator(".event", { hasText: "/orders/resume" }).getByText("on-call", { exact: true }).waitFor();
});

check("roles: sign in and out", ROUTES, "", async (page) => {
  await press(page, "Sign in…");
  await fill(page, "Token", "wrong");
  await press(page, "Sign in");
  await see(page, "The server rejected this token.");
  await fill(page, "Token", "s3cret");
  await press(page, "Sign in");
  await page.locator(".account", { hasText: "on-call operator" }).waitFor();
  await press(page, "Sign out");
  await page.getByRole("button", { name: "Sign in…" }).waitFor();
});

check("roles: a viewer whose token a proxy adds can plan a cutover, but cannot start it", PROXY, "failover", async (page) => {
  await page.locator(".account", { hasText: "support viewer" }).waitFor();
  await page.getByRole("link", { name: "sjc1-dca1" }).click();
  await press(page, "Show the plan");
  await dialog(page).getByText("need the operator role").waitFor();
  assert.ok(await page.getByRole("button", { name: "Promote 1 topic" }).isDisabled());
  await press(page, "Cancel");
  await nav(page, "Topics");
  assert.ok(await page.getByRole("button", { name: "Add a topic" }).isDisabled());
  await nav(page, "Config");
  await see(page, "Source cluster");
  assert.equal(await page.getByRole("button", { name: /^Sign/ }).count(), 0);
});

check("roles: an expired proxy session does not prompt for a token", PROXY, "", async (page) => {
  for (const response of [{ status: 302, headers: { Location: PROXY + "/login" } }, { status: 401, json: {} }]) {
    await page.route("**/api/v1/**", (r) => r.fulfill(response));
    await page.reload();
    await page.locator(".health.bad", { hasText: "a proxy requires a new sign-in" }).waitFor();
    await page.unrouteAll({ behavior: "ignoreErrors" });
  }
});

check("routes: events and workers cover all routes", ROUTES, "events", async (page) => {
  for (const route of ["sjc1-dca1", "dca1-sjc1"]) await page.locator(".event", { hasText: route }).first().waitFor();
  await nav(page, "Workers");
  await page.locator("td[data-label=Partitions]", { hasText: "4" }).waitFor();
  await page.locator("td[data-label=Address]", { hasText: ROUTES }).waitFor();
  await page.locator("td[data-label=Version]", { hasText: /\d/ }).waitFor();
  await page.locator(".stat", { hasText: "Leader" }).getByText(await page.locator("tbody th").textContent()).waitFor();
});

check("routes: a failed route links to its runbook entry", ROUTES, "", async (page) => {
  await press(page, "Add a route");
  await fill(page, "Name", "broken");
  await fill(page, "Topics", "none");
  await press(page, "Add");
  await withToken(page);
  await page.locator(".map .label.bad").waitFor();
  await page.locator("tbody tr", { hasText: "cannot start" }).getByRole("link", { name: "Runbook" }).click();
  await page.locator("h3:focus", { hasText: "misconfigured" }).waitFor();
  await page.locator(".health.bad", { hasText: "cannot start" }).waitFor();
  await see(page, "--route broken");
  await nav(page, "Routes");
  await press(page, "Remove route broken");
  await press(page, "Remove");
  await see(page, "All 2 routes are healthy.");
});

check("routes: the configuration needs the token", ROUTES, "config", async (page) => {
  await page.getByRole("link", { name: "dca1-sjc1" }).click();
  await page.getByLabel("Token").fill("s3cret");
  await press(page, "Sign in");
  await page.locator(".settings div", { hasText: /route.topics.include\s*replies/ }).waitFor();
  await page.getByRole("region", { name: "Source cluster" }).getByText("dca1").waitFor();
  assert.equal(await page.getByText("worker.streams").count(), 0); // has its default value
  await page.getByLabel("Search").fill("streams");
  await see(page, "worker.streams");
  await page.setViewportSize(phone);
  await fits(page);
});

check("a halted partition links to the runbook", UNHEALTHY, "overview", async (page) => {
  await page.locator(".exceptions").getByRole("link", { name: "partition_halted" }).click();
  await page.locator("h3:focus", { hasText: "partition_halted" }).waitFor();
  assert.doesNotMatch(await page.locator(".runbook").textContent(), /\*\*|\]\(|\|-|&\w+;/, "Markdown that was not rendered");
  const links = (await page.locator(".runbook small").allTextContents()).filter((text) => !text.includes("://"));
  assert.ok(links.length > 0);
  for (const text of links) assert.ok(existsSync(join("../../..", text.match(/\(([^#)]+)/)[1])), text + " is not a file of the repository");
});

check("the runbook works without a leader", LEADERLESS, "", async (page) => {
  await page.locator(".exceptions").getByRole("link", { name: "target_unreachable" }).click();
  await page.locator("h3:focus", { hasText: "target_unreachable" }).waitFor();
});

check("the recovery point chart is filled by its history, and has a gap for unknown and missing samples", WORKER, "topics/topic-0000", async (page) => {
  // Of five minutes, the second has unknown values and the fourth has no samples.
  const sample = (i) => ({ time: new Date(Date.now() - (30 - i) * 10_000), value: i >= 6 && i < 12 ? null : 50 });
  const items = () => [...Array(31).keys()].filter((i) => i < 18 || i >= 24).map(sample);
  await page.route(/\/api\/v1\/history/, (r) => r.fulfill({ json: { interval_seconds: 10, items: items() } }));
  await page.reload();
  await page.waitForFunction(() => {
    const [canvas, plot] = [document.querySelector(".chart canvas"), document.querySelector(".chart .u-over")];
    if (!canvas?.width) return false;
    const hasLine = (share) => {
      const { data } = canvas.getContext("2d").getImageData(Math.round(plot.offsetLeft + share * plot.offsetWidth), 0, 1, canvas.height);
      return data.some((red, i) => i % 4 === 0 && data[i + 3] > 200 && data[i + 2] - red > 100); // blue
    };
    return [0.1, 0.3, 0.5, 0.7, 0.9].map(hasLine).join() === "true,false,true,false,true";
  });
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

// Replaces the list of routes with a generated one, and waits for its map.
async function showTopology(page, pairs) {
  const status = await (await fetch(UNHEALTHY + "/api/v1/status")).json();
  await page.route(/\/api\/v1\/routes$/, (r) => r.fulfill({ json: routeList(pairs, status) }));
  await page.reload();
  await page.locator("table.routes tbody tr").nth(pairs.length - 1).waitFor();
}

check("the map does not show an old source as healthy", UNHEALTHY, "", async (page) => {
  const list = routeList([["sjc1", "dca1"], ["fra1", "dca1"]], await (await fetch(UNHEALTHY + "/api/v1/status")).json());
  list.routes.find((r) => r.source === "sjc1").status.route.promoted = true;
  await page.route(/\/api\/v1\/routes$/, (r) => r.fulfill({ json: list }));
  await page.reload();
  await page.locator(".map .node.unknown", { hasText: "sjc1" }).waitFor();
  assert.equal(await page.locator(".map .node.unknown").count(), 1);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

for (const [name, pairs] of Object.entries(topologies)) {
  check("the map is readable with " + name, UNHEALTHY, "", async (page) => {
    await showTopology(page, pairs);
    const drawn = () =>
      page.locator(".map .node, .map .label").evaluateAll((all) =>
        all.map((e) => ({ name: e.querySelector("text").textContent, box: e.querySelector("rect").getBBox(), text: e.querySelector("text").getBBox() }))
          .map(({ name, box, text }) => ({ name, x: box.x, y: box.y, right: box.x + box.width, bottom: box.y + box.height, overflow: text.width - box.width })),
      );
    const worst = await page.locator(".summary").evaluateAll((all) => all.map((e) => e.classList.contains("bad")));
    assert.deepEqual(worst, worst.toSorted().toReversed(), "the worst route is not first");
    const boxes = await drawn();
    const size = await page.locator(".map").boundingBox();
    for (const [i, a] of boxes.entries()) {
      assert.ok(a.x >= 0 && a.y >= 0 && a.right <= size.width && a.bottom <= size.height && a.overflow <= 0, `${a.name} is cut off`);
      for (const b of boxes.slice(0, i)) assert.ok(a.right <= b.x || b.right <= a.x || a.bottom <= b.y || b.bottom <= a.y, `${a.name} covers ${b.name}`);
    }
    assert.equal(await page.locator(".map .label:not(.good)").count(), await page.locator(".map .link:not(.good)").count(), "a problem has no label");
    await page.setViewportSize(phone);
    await fits(page);
    await page.unrouteAll({ behavior: "ignoreErrors" });
  });
}

for (const [name, hash] of [["overview", ""], ["topics", "topics"], ["topic", "topics/topic-0001"], ["groups", "groups"], ["group", "groups/shipping"], ["schemas", "schemas"], ["sync", "sync"], ["workers", "workers"], ["events", "events"]]) {
  check("on a phone, dark: " + name, CLUSTER, hash, async (page) => {
    await page.locator(".panel").first().waitFor();
    await page.locator("tbody tr, .event").first().waitFor();
    await fits(page);
  }, { viewport: phone, colorScheme: "dark" });
}

check("2,000 topics with 20,000 partitions", MANY, "topics", async (page) => {
  await page.locator("tbody tr").first().waitFor();
  assert.equal(await page.locator("tbody tr").count(), 50);
  await press(page, "Next →");
  await page.getByRole("link", { name: "topic-0050" }).waitFor();
  await page.getByLabel("Filter").fill("topic-1999");
  await page.locator("tbody th", { hasText: "topic-1999" }).waitFor();
});

await Promise.all(queues.values());
if (CAUSEWAY_PICTURES) await screenshots(CAUSEWAY_PICTURES);

// Takes a screenshot of every view, for `make screenshots`.
async function screenshots(directory) {
  for (const [name, site, hash, options] of [
    ["routes", UNHEALTHY, "", { pairs: topologies["4 routes"] }],
    ["routes-dark", UNHEALTHY, "", { pairs: topologies["50 routes between 8 clusters"], colorScheme: "dark" }],
    ["problems", UNHEALTHY, "overview", {}],
    ["problems-phone", UNHEALTHY, "overview", { viewport: phone }],
    ["topics", UNHEALTHY, "topics", {}],
    ["topic", UNHEALTHY, "topics/topic-0001", { button: "Show dead letters" }],
    ["groups", UNHEALTHY, "groups", {}],
    ["group", UNHEALTHY, "groups/analytics", {}],
    ["workers", UNHEALTHY, "workers", {}],
    ["schemas", UNHEALTHY, "schemas", {}],
    ["sync", UNHEALTHY, "sync", {}],
    ["events", UNHEALTHY, "events", {}],
    ["start", DEMO, "", {}],
    ["config", DEMO, "config", {}],
    ["runbook", DEMO, "runbook", { cropped: true }],
    ["no-leader", LEADERLESS, "failover", {}],
    ["sign-in", ROUTES, "workers", { button: "Sign in…" }],
    ["viewer", PROXY, "workers", {}],
    ["overview-dark", DEMO, "overview", { colorScheme: "dark" }], // last, so that the demo has history
  ]) {
    await check("screenshot: " + name, site, hash, async (page) => {
      if (options.pairs) await showTopology(page, options.pairs);
      else if (site === UNHEALTHY) await fakeHistory(page);
      await page.locator(".panel").first().waitFor();
      if (options.button) await press(page, options.button);
      await page.waitForTimeout(4000); // let the charts load
      await page.screenshot({ path: join(directory, name + ".png"), fullPage: name === "routes" || !(options.pairs || options.cropped) });
      await page.unrouteAll({ behavior: "ignoreErrors" });
    }, options);
  }
}

// Gives the fake cluster 15 minutes of history that ends at its current values. The lag of a stalled partition has
// grown steadily for lag_seconds, and the partition had a typical throughput before that.
async function fakeHistory(page) {
  const { items: partitions } = await (await fetch(UNHEALTHY + "/api/v1/partitions")).json();
  const ages = Array.from({ length: 90 }, (_, i) => (89 - i) * 10); // seconds
  const value = (metric, p, age) => {
    const noise = Math.sin(age * (1 + p.partition + Number(p.topic.slice(-1))));
    if (metric === "bytes_per_second") return (age > p.lag_seconds ? 40_000 : p.bytes_per_second) * (1 + noise / 10);
    if (metric === "recovery_point_seconds") return Math.max(p.recovery_point_seconds - age, 0.2);
    return p.lag_seconds > 1 && age < p.lag_seconds ? p.lag_records * (1 - age / p.lag_seconds) : 10 + 5 * noise;
  };
  const combine = (metric, a, b) => (metric === "recovery_point_seconds" ? Math.max(a, b) : a + b);
  const series = (metric, topic) =>
    ages.map((age) => partitions.reduce((total, p) => combine(metric, total, !topic || p.topic === topic ? value(metric, p, age) : 0), 0));
  await page.route(/\/api\/v1\/history/, (r) => {
    const query = new URL(r.request().url()).searchParams;
    const values = series(query.get("metric"), query.get("topic"));
    return r.fulfill({ json: { items: values.map((v, i) => ({ time: new Date(Date.now() - ages[i] * 1000), value: v })) } });
  });
  await page.route(/\/api\/v1\/topics\?.*trend=/, async (r) => {
    const list = await (await r.fetch()).json();
    await r.fulfill({ json: { ...list, items: list.items.map((t) => ({ ...t, trend: series("lag_records", t.topic) })) } });
  });
  await page.reload();
}

await browser.close();
