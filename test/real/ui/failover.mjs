// Reads the first screen during an outage of the source, and fails over from it. With CAUSEWAY_PICTURES, it also takes
// screenshots.
//
// Usage: node failover.mjs URL
import assert from "node:assert/strict";
import { join } from "node:path";
import { extendRequestTimeouts, launch } from "./launch.mjs";

const viewport = { width: 1280, height: 720 };
const browser = await launch();
try {
  const page = await browser.newPage({ viewport, reducedMotion: "reduce", timezoneId: "Asia/Tokyo" });
  await extendRequestTimeouts(page);
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  const nav = (name) => page.getByRole("navigation", { name: "Views" }).getByRole("link", { name, exact: true }).click();
  const screenshot = async (name) => {
    if (process.env.CAUSEWAY_PICTURES) await page.screenshot({ path: join(process.env.CAUSEWAY_PICTURES, name + ".png") });
  };

  // Asserts that an area answers the four questions without scrolling, and returns its recovery point.
  async function answers(area, button) {
    const lost = area.getByText(/dca1 has every record written before/);
    for (const [question, answer] of Object.entries({
      "Should I fail over?": area.getByText(/Fail over if/),
      "What will be lost?": lost,
      "What will be repeated?": area.getByText(/10 of 10 can resume.* repeat up to \d+ records/),
      "What do I type?": area.getByText("causeway failover --to dca1", { exact: true }),
      "What do I click?": area.getByRole("button", { name: button }),
    })) {
      const box = await answer.boundingBox();
      assert.ok(box.y >= 0 && box.y + box.height <= viewport.height, `the answer to "${question}" is not on the first screen`);
    }
    return (await lost.textContent()).match(/\d\d:\d\d:\d\d UTC/)[0];
  }

  await page.goto(process.argv[2] + "/ui/");
  const recoveryPoint = await answers(page.locator(".summary"), "Fail over to dca1…");
  await page.locator(".worker-list strong").waitFor();
  await screenshot("outage");

  // The other views show the same recovery point, and the same state of the groups.
  await nav("Topics");
  await page.locator("td[data-label='Recovery point']", { hasText: recoveryPoint }).first().waitFor();
  const states = async () => {
    await page.getByRole("rowheader", { name: "billing" }).waitFor();
    assert.equal(await page.locator("tbody").getByText("the last known one").count(), 0, "a reason is repeated for each group");
    return page.locator("td[data-label=State] .badge, td[data-label='Repeats at most']").allTextContents();
  };
  await nav("Groups");
  const listed = await states();
  assert.equal(await page.locator(".badge.failed").count(), 0);
  await nav("Failover");
  const readiness = page.getByRole("region", { name: "Readiness" });
  assert.equal(await answers(readiness, "Fail over to dca1…"), recoveryPoint);
  assert.equal(await page.locator("tr").count(), 0);
  await readiness.getByText("Details", { exact: true }).click();
  assert.deepEqual(await states(), listed);

  await nav("Overview");
  await page.getByRole("button", { name: "Fail over to dca1…" }).click();
  const dialog = page.getByRole("dialog");
  assert.equal(await answers(dialog, "Fail over 2 topics"), recoveryPoint);
  await screenshot("failover");
  await dialog.getByRole("button", { name: "Fail over 2 topics" }).click();
  await page.locator(".incident .badge.done").waitFor();
  await page.getByRole("region", { name: "Report" }).getByText(recoveryPoint).waitFor();
  await screenshot("failed-over");
  for (const view of ["Groups", "Sync"]) {
    await nav(view);
    await page.getByRole("region", { name: { Groups: "Consumer groups", Sync: "Sync plan" }[view] }).getByText("All topics are promoted").waitFor();
  }
  assert.deepEqual(errors, []);
} catch (err) {
  console.error(await browser.contexts()[0].pages()[0].locator("body").innerText());
  throw err;
} finally {
  await browser.close();
}
