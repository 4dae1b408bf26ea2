// Performs one action in the web UI, and fails unless the server accepts it.
//
// Usage: node act.mjs URL BUTTON [FIELD VALUE]
import assert from "node:assert/strict";
import { launch } from "./launch.mjs";

const [address, button, field, value] = process.argv.slice(2);
const browser = await launch();
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  await page.goto(address);
  const partition = button.match(/-(\d+)$/);
  if (partition) await page.getByLabel(`Actions for partition ${partition[1]}`).click();
  await page.getByRole("button", { name: button, exact: true }).click();
  const dialog = page.getByRole("dialog");
  if (field) await dialog.getByLabel(field, { exact: true }).fill(value);
  const [response] = await Promise.all([page.waitForResponse((r) => r.request().method() !== "GET"), dialog.locator("button[type=submit]").click()]);
  assert.ok(response.ok(), `${button}: ${response.status()}`);
  await dialog.waitFor({ state: "hidden" });
} finally {
  await browser.close();
}
