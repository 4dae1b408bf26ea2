// Exports the known gaps in the web UI, prints their records and accepts them. It then fails a topic back, and opens the
// reverse direction.
//
// Usage: node failback.mjs URL TOPIC TOKEN
import { readFileSync } from "node:fs";
import { launch } from "./launch.mjs";

const [site, topic, token] = process.argv.slice(2);
const browser = await launch();
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  const button = (name) => page.getByRole("button", { name, exact: true });
  await page.goto(site + "/ui/#/failover");
  await page.getByRole("button", { name: /^Export \d+ gaps?$/ }).click();
  await page.getByLabel("Token").fill(token);
  const [download] = await Promise.all([page.waitForEvent("download"), button("Sign in").click()]);
  process.stdout.write(readFileSync(await download.path(), "utf8"));
  await page.getByRole("button", { name: /^Accept \d+ gaps?$/ }).click();
  await Promise.all([page.waitForResponse((r) => r.url().includes("gaps/accept") && r.ok()), button("Accept").click()]);

  await page.getByLabel("Action").selectOption("failback");
  await page.getByRole("textbox", { name: "Topics" }).fill(topic);
  await button("Show the plan").click();
  await button("Fail back 1 topic").click();
  await page.locator(".incident .badge.done").waitFor();
  await page.locator("label.route select").selectOption("route=default&direction=reverse");
  await page.getByRole("region", { name: "Readiness" }).getByText("Failover from dca1 to sjc1").waitFor();
} finally {
  await browser.close();
}
