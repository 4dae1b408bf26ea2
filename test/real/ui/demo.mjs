// Follows the steps of `causeway demo` as a visitor does. With CAUSEWAY_PICTURES, it also takes a screenshot of each step.
//
// Usage: node demo.mjs URL
import assert from "node:assert/strict";
import { join } from "node:path";
import { extendRequestTimeouts, launch } from "./launch.mjs";

const pictures = process.env.CAUSEWAY_PICTURES;
const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1440, height: 860 }, reducedMotion: "reduce" });
  await extendRequestTimeouts(page);
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.text().includes("Content Security Policy") && errors.push(m.text()));
  const panel = page.getByRole("complementary", { name: "Demo" });
  const dialog = page.getByRole("dialog", { name: "Plan" });
  const screenshot = async (name) => {
    if (!pictures) return;
    await page.waitForTimeout(4000); // the web UI polls
    await page.screenshot({ path: join(pictures, name + ".png") });
  };
  const take = (step) => panel.locator(`[data-step=${step}][aria-current] button.main`).click();
  const applications = (state) => panel.locator("tbody .badge", { hasText: state }).nth(2).waitFor();
  const confirm = async (name) => {
    await dialog.getByText("Nothing has been changed yet.").waitFor();
    await screenshot(`demo-${name}-plan`);
    await dialog.locator("button.destructive").click();
    await page.locator(".incident .badge.done").waitFor();
  };
  const column = (n) => panel.locator(`tbody td:nth-child(${n})`).allTextContents();

  await page.goto(process.argv[2]);
  await applications("running on sjc1");
  await panel.getByText(/sjc1: offset ([\d,]+) dca1: offset \1 *$/).waitFor();
  await page.getByText("Healthy, mirroring").waitFor();
  if (pictures) await page.waitForTimeout(30_000); // the charts need some history
  await screenshot("overview");

  await take("stop");
  await applications("stalled on sjc1");
  await screenshot("demo-stopped");

  await take("failover");
  await confirm("failover");
  await applications("running on dca1");
  await screenshot("demo-failed-over");
  assert.ok((await column(5)).some((stranded) => stranded !== "0"), "no record is stranded");

  await take("start");
  await screenshot("demo-started");

  await take("failback");
  await dialog.getByRole("checkbox").first().waitFor();
  assert.ok(await dialog.locator("button.destructive").isDisabled(), "the failback needs no accepted risk");
  await screenshot("demo-failback-risks");
  for (const risk of ["topic_rebuilt", "stranded_records"]) {
    await dialog.getByRole("checkbox", { name: risk }).click();
    await dialog.getByRole("checkbox", { name: risk, checked: true }).waitFor();
  }
  await dialog.getByText(/^causeway failback --accept \S+ --export-stranded/).waitFor();
  await confirm("failback");
  await screenshot("demo-failed-back");

  await take("return");
  await confirm("return");
  await applications("running on sjc1");
  await panel.locator("[data-step=stop][aria-current]").waitFor();
  await screenshot("demo-returned");
  assert.deepEqual(await column(4), ["0", "0", "0"], "a group has missed records");

  await page.getByRole("link", { name: "Runbook", exact: true }).first().click();
  await page.locator("article.runbook h2").first().waitFor();
  await page.setViewportSize({ width: 390, height: 844 });
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than a phone");
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
