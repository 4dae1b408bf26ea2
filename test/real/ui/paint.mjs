// Loads the topic list of SITE with an empty cache, ROUNDS times. Each round prints three times in milliseconds: until
// the first paint, until the topics appear, and from a click on Next until the next page appears.
import { launch } from "./launch.mjs";

const { SITE, ROUNDS } = process.env;
const browser = await launch();
for (let i = 0; i < Number(ROUNDS); i++) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
  const page = await context.newPage();
  await page.addInitScript(() => {
    const watch = new MutationObserver(() => {
      if (!globalThis.listed && document.querySelector("tbody tr")) globalThis.listed = performance.now();
      if (!globalThis.nextPage && document.querySelector("tbody a")?.textContent === "topic-0050") globalThis.nextPage = performance.now();
    });
    watch.observe(document, { childList: true, subtree: true, characterData: true });
  });
  await page.goto(SITE + "/ui/#/topics");
  await page.waitForFunction(() => globalThis.listed && performance.getEntriesByName("first-contentful-paint").length > 0);
  const pressed = await page.evaluate(() => {
    const at = performance.now();
    [...document.querySelectorAll(".pager button")].at(-1).click();
    return at;
  });
  await page.waitForFunction(() => globalThis.nextPage);
  const [painted, listed, nextPage] = await page.evaluate(() => [
    performance.getEntriesByName("first-contentful-paint")[0].startTime,
    globalThis.listed,
    globalThis.nextPage,
  ]);
  console.log([painted, listed, nextPage - pressed].join(" "));
  await context.close();
}
await browser.close();
