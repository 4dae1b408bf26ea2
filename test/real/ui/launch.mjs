// Launches the system's Chromium with the playwright-core package from internal/api/ui. Nothing is downloaded.
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const { chromium } = createRequire(join(dirname(fileURLToPath(import.meta.url)), "../../../internal/api/ui/package.json"))("playwright-core");

export const launch = () =>
  chromium.launch({
    executablePath: process.env.CHROMIUM,
    args: [...(process.getuid() === 0 ? ["--no-sandbox"] : []), "--disable-gpu"], // the sandbox does not work as root
  });

// Lets the requests of a page or context take as long as a test waits. The UI hides its views when a request times out,
// which would happen between two steps of a check on an overloaded machine.
export const extendRequestTimeouts = (target) =>
  target.addInitScript(() => {
    const timeout = AbortSignal.timeout.bind(AbortSignal);
    AbortSignal.timeout = () => timeout(120_000);
  });
