// Exports the stranded records of a promoted topic in the web UI and prints them. It then fails back, and opens the
// reverse route.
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
  await button("Export " + topic).click();
  await page.getByLabel("Token").fill(token);
  const [download] = await Promise.all([page.waitForEvent("download"), button("Sign in").click()]);
  process.stdout.write(readFileSync(await download.path(), "utf8"));

  await page.getByLabel("Action").selectOption("failback");
  await button("Show the plan").click();
  await button("Fail back 1 topic").click();
  await page.locator(".outcome .badge.done").waitFor();
  await page.locator(".outcome").getByRole("link").click();
  await page.getByRole("region", { name: "If the source were lost now" }).waitFor();
} finally {
  await browser.close();
}
