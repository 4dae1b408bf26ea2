// Builds the web UI from src into ../web, and writes the checksums of all inputs and outputs to built.sha256. A Go test
// verifies those checksums without Node.js. With --check, the script writes nothing and fails if the checked-in files
// differ from the build output.
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync, mkdirSync, existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const here = dirname(fileURLToPath(import.meta.url));
const web = "../web";
const checksumFile = "built.sha256";

const result = await build({
  absWorkingDir: here,
  entryPoints: { app: "src/main.tsx" },
  outdir: web,
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  jsx: "automatic",
  jsxImportSource: "preact",
  legalComments: "none", // licenses.txt contains the full texts
  write: false,
  logLevel: "warning",
});

const files = new Map(result.outputFiles.map((f) => [f.path.split("/").pop(), Buffer.from(f.contents)]));
for (const name of ["index.html", "icon.svg"]) files.set(name, readFileSync(join(here, "src", name)));
const licenses = Object.keys(JSON.parse(readFileSync(join(here, "package.json"))).dependencies).map(
  (name) => `${name}\n\n${readFileSync(join(here, "node_modules", name, "LICENSE"))}`,
);
files.set("licenses.txt", Buffer.from(licenses.join("\n\n")));

const sources = ["build.mjs", "package.json", "package-lock.json", "tsconfig.json", ...readdirSync(join(here, "src")).map((name) => "src/" + name)];
const line = (path, content) => `${createHash("sha256").update(content).digest("hex")}  ${path}\n`;
const lines = [
  ...sources.map((path) => line(path, readFileSync(join(here, path)))),
  ...[...files].map(([name, content]) => line(`${web}/${name}`, content)),
];
const list = Buffer.from(lines.sort((a, b) => (a.slice(66) < b.slice(66) ? -1 : 1)).join(""));

const all = [...[...files].map(([name, content]) => [join(here, web, name), content]), [join(here, checksumFile), list]];
if (process.argv.includes("--check")) {
  const stale = all.filter(([path, content]) => !existsSync(path) || !readFileSync(path).equals(content)).map(([path]) => path);
  if (stale.length > 0) {
    console.error(`these files are out of date; run make ui:\n${stale.join("\n")}`);
    process.exit(1);
  }
} else {
  mkdirSync(join(here, web), { recursive: true });
  for (const [path, content] of all) writeFileSync(path, content);
}
