// Shows the state of the demo (type State in story.go) in the panel, and handles its buttons.
const panel = document.getElementById("demo");
const problem = document.getElementById("demo-error");
const levels = { running: "good", stalled: "bad", starting: "warn", stopped: "warn" };
const count = (n) => n.toLocaleString("en-US");
let posting = false;

function element(name, className, ...children) {
  const created = document.createElement(name);
  created.className = className;
  created.append(...children);
  return created;
}

function showSteps({ next, waiting, results }) {
  const repeats = next === "stop" && Boolean(results?.return);
  panel.classList.toggle("repeats", repeats);
  for (const item of panel.querySelectorAll("li")) {
    const { step } = item.dataset;
    item.ariaCurrent = step === next ? "step" : null;
    item.querySelector(".result").textContent = results?.[step]?.summary ?? "";
  }
  for (const button of panel.querySelectorAll("button")) {
    button.disabled = posting || waiting !== "";
    button.dataset.label ??= button.textContent;
    const label = (button.matches(".main") && waiting) || button.dataset.label + (repeats ? " again" : "");
    if (button.textContent !== label) button.textContent = label; // replacing the text can lose a click
  }
}

function showApplications(applications) {
  const table = document.getElementById("demo-applications");
  const bodies = applications.map((a) => {
    const badge = element("span", "badge " + levels[a.status], `${a.status} on ${a.cluster}`);
    const title = element("th", "", badge, `${a.producer} → `, element("b", "", a.topic), ` → ${a.group}`);
    title.colSpan = 5;
    title.title = "producer → topic → consumer group";
    const totals = [a.written, a.read].map((n) => element("td", "", count(n)));
    const effects = [a.repeated, a.missed, a.stranded].map((n) => element("td", n > 0 ? "notable" : "", count(n)));
    return element("tbody", "", element("tr", "", title), element("tr", "", ...totals, ...effects));
  });
  table.replaceChildren(table.tHead, ...bodies);
}

function showSample({ sample, running }) {
  if (!sample) return;
  const places = ["sjc1", "dca1"].flatMap((cluster) => {
    const offset = sample.offsets[cluster];
    const absence = running[cluster] ? "not there" : "stopped";
    const badge = offset === undefined ? element("span", "badge", `${cluster}: ${absence}`) : element("span", "badge good", `${cluster}: offset ${count(offset)}`);
    return [badge, " "];
  });
  document.getElementById("demo-sample").replaceChildren(`Record ${count(sample.number)}, in partition 0 of ${sample.topic}:`, element("br", ""), ...places);
}

async function refresh() {
  try {
    const state = await (await fetch("state")).json();
    showSteps(state);
    showApplications(state.applications ?? []);
    showSample(state);
    problem.textContent = "";
  } catch {
    problem.textContent = "The demo does not respond. If it has ended, run it again.";
  }
}

async function post(path) {
  posting = true;
  location.hash = "#/overview";
  await Promise.allSettled([refresh(), fetch(path, { method: "POST" })]);
  posting = false;
}

// Opens the web UI's Failover page, and submits its form. That shows a dry run, which the visitor must confirm. The
// form takes its destination from the direction that the web UI shows, which is out of date just after a cutover.
async function plan({ action, source = "" }) {
  location.hash = "#/failover?action=" + action;
  while (location.hash.endsWith("=" + action)) {
    await new Promise((resolve) => setTimeout(resolve, 200)); // the web UI closes its dialogs after a navigation
    const select = document.querySelector("#app form select");
    const direction = document.querySelector("#app span.route")?.textContent ?? "";
    if (select?.checkVisibility() && direction.startsWith(source)) {
      select.value = action; // the visitor may have chosen another action on this page
      select.dispatchEvent(new Event("input"));
      setTimeout(() => select.form.requestSubmit());
      return;
    }
  }
}

panel.addEventListener("click", ({ target: { dataset } }) => {
  if (dataset.post) post(dataset.post);
  if (dataset.action) plan(dataset);
});

for (;;) {
  await refresh();
  await new Promise((resolve) => setTimeout(resolve, 500));
}
