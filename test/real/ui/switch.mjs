// Moves the clients of `causeway demo --switch` to the target and back. With CAUSEWAY_PICTURES, it also takes screenshots.
//
// Usage: node switch.mjs URL
import assert from "node:assert/strict";
import { join } from "node:path";
import { launch } from "./launch.mjs";

const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 720 }, reducedMotion: "reduce" });
  page.setDefaultTimeout(120_000); // generous, for overloaded CI machines
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  const named = (role, name) => page.getByRole(role, { name, exact: true });
  const client = (id) => page.getByRole("row", { name: new RegExp("^" + id) });
  // The picture ends below the element `last`.
  const screenshot = async (name, last) => {
    if (!process.env.CAUSEWAY_PICTURES) return;
    const height = await last.evaluate((e) => scrollY + e.getBoundingClientRect().bottom + 12);
    await page.screenshot({ path: join(process.env.CAUSEWAY_PICTURES, name + ".png"), fullPage: true, clip: { x: 0, y: 0, width: 1280, height } });
  };
  await page.goto(process.argv[2] + "/ui/#/gateways");
  for (const cluster of ["dca1", "sjc1"]) {
    await client("checkout").getByText("orders").waitFor();
    await screenshot("gateways", page.locator("footer"));
    await named("link", "Move the clients to " + cluster).click();
    await named("button", "Show the plan").click();
    await page.getByRole("dialog").getByRole("row", { name: /^billing/ }).locator(".badge.rejoins").waitFor();
    await screenshot("switch", named("dialog", "Plan"));
    await named("button", "Promote and reverse 1 topic and move the clients").click();
    await page.locator(".incident .badge.done").waitFor();
    await named("region", "Report").getByText("Details").click();
    await client("checkout").locator(".badge.continues").waitFor();
    await named("link", "Show the gateways and their clients").click();
    await named("cell", cluster).waitFor();
  }

  // A gateway that has not reported to this leader has unknown clients, and can be removed.
  const silent = { id: "lost\u202e:9092", instance: "0123abcd", address: "gate:9092", state: "unresponsive", cluster: "", problems: [], clients: null };
  await page.route("**/api/v1/gateways?*", (request) => request.fulfill({ json: { gateways: [silent] } }));
  await page.setViewportSize({ width: 390, height: 844 });
  await named("button", "Remove lost\\u202e:9092").click();
  assert.doesNotMatch(await page.locator("body").textContent(), /\u202e/, "a name can reverse the text");
  assert.equal(await page.locator('td[data-label="Clients"]').textContent(), "unknown");
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than a phone");
  await Promise.all([page.waitForRequest((r) => r.method() === "DELETE" && r.url().includes("/gateways/0123abcd")), named("button", "Remove").click()]);
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
