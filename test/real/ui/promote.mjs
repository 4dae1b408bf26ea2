// Promotes a topic in the web UI, and prints the saved report. With CAUSEWAY_PICTURES, it also takes screenshots.
//
// Usage: node promote.mjs URL TOPIC TOKEN
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { launch } from "./launch.mjs";

const [site, topic, token] = process.argv.slice(2);
const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" });
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  const button = (name) => page.getByRole("button", { name, exact: true });
  const panel = (name) => page.getByRole("region", { name });
  const screenshot = async (name) => {
    if (process.env.CAUSEWAY_PICTURES) await page.screenshot({ path: join(process.env.CAUSEWAY_PICTURES, name + ".png") });
  };
  await page.goto(site + "/ui/#/failover");
  await panel("Readiness").getByText("1 of 1 can resume").waitFor();
  await panel("Readiness").getByText("causeway failover --to dca1").waitFor();
  await button("Fail over to dca1…").waitFor();
  await screenshot("readiness");

  // A failover is refused while the source is up. The first request prompts for the token.
  await page.getByLabel("Action").selectOption("failover");
  await page.getByRole("textbox", { name: "Topics" }).fill(topic);
  await button("Show the plan").click();
  await page.getByLabel("Token").fill(token);
  await button("Sign in").click();
  const accept = page.getByRole("checkbox", { name: "Accept source_reachable" });
  await accept.waitFor();
  assert.ok(await button("Fail over 1 topic").isDisabled());
  await accept.click();
  await button("Fail over 1 topic").click({ trial: true }); // waits until the button is enabled
  assert.ok(await accept.isChecked());
  await screenshot("risks");
  await button("Cancel").click();

  await page.getByLabel("Action").selectOption("promote");
  await button("Show the plan").click();
  await button("Promote 1 topic").waitFor();
  await button("Promote 1 topic").click();
  await page.locator(".incident .badge.done").waitFor();
  await screenshot("promote");
  const [download] = await Promise.all([page.waitForEvent("download"), button("Save the report").click()]);
  console.log(readFileSync(await download.path(), "utf8"));

  await page.setViewportSize({ width: 390, height: 844 });
  await page.getByRole("navigation", { name: "Views" }).getByRole("link", { name: "Failover" }).click();
  await panel("Promoted topics").getByText("Details").click();
  await panel("Promoted topics").getByRole("rowheader", { name: topic }).waitFor();
  await panel("Recent cutovers").locator(".badge.done").waitFor();

  // A repetition offers nothing to confirm.
  await page.getByLabel("Action").selectOption("promote");
  await page.getByRole("textbox", { name: "Topics" }).fill(topic);
  await button("Show the plan").click();
  await page.getByRole("dialog").getByText("nothing was changed").waitFor();
  assert.deepEqual(await page.getByRole("dialog").getByRole("button").allTextContents(), ["Close"]);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than a phone");
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
