/**
 * Implements `make page`. It bundles the web page's TypeScript, styles and uPlot into one HTML file.
 * That file is committed, because an install from git runs no build step.
 *
 * With `--check`, it only tests that the file was built from today's sources.
 */
import { createHash } from "node:crypto";
import { fileURLToPath } from "node:url";
import { output } from "./command.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const BUNDLE = `${ROOT}src/operations/page/bundle.html`;

/** The style sheets below page/styles. A later sheet overrides an earlier one. */
const STYLES = [
  "style",
  "lists",
  "plots",
  "details",
  "phone",
  "records",
  "saving",
  "alerts",
  "devices",
];

const OTHER_SOURCES = [
  "packaging/page.ts",
  "src/config/ingest/single_values.ts",
  "src/ingest/queries/rises.ts",
  ...filesBelow("src/ingest/queries/counters").sort(),
  "src/operations/tables/csv.ts",
  "src/operations/tables/value_kind.ts",
  "src/operations/topics/measurements.ts",
  "src/operations/topics/state_runs.ts",
  "src/operations/topics/values.ts",
  "src/platform/text/digits.ts",
];

const read = (path: string) => Deno.readTextFileSync(ROOT + path);

function filesBelow(folder: string): string[] {
  return [...Deno.readDirSync(ROOT + folder)].flatMap(({ name, isDirectory }) =>
    isDirectory ? filesBelow(`${folder}/${name}`) : [`${folder}/${name}`]
  );
}

/** Returns the comment that names the hash of everything that the bundle is made from. */
function stamp(): string {
  const hash = createHash("sha256").update(JSON.parse(read("package.json")).devDependencies.uplot);
  for (const path of [...filesBelow("page").sort(), ...OTHER_SOURCES]) hash.update(read(path));
  return `<!-- Built by "make page" from sources ${
    hash.digest("hex").slice(0, 16)
  }. Do not edit. -->`;
}

async function build(): Promise<string> {
  const flags = ["--quiet", "--frozen", "--platform=browser", "--minify"];
  const script = await output(Deno.execPath(), ["bundle", ...flags, "page/app.ts"], { cwd: ROOT });
  if (/<\/script|<!--/i.test(script)) throw new Error("the script cannot stand inside HTML");
  const style = [
    "node_modules/uplot/dist/uPlot.min.css",
    ...STYLES.map((name) => `page/styles/${name}.css`),
  ]
    .map(read).join("").replaceAll(/\/\*[^]*?\*\//g, "").replaceAll(/\n\s*/g, " ");
  const licence = `<!-- This page includes uPlot.\n\n${read("node_modules/uplot/LICENSE")}\n-->`;
  // The replacements are functions, because `replace` would interpret `$` patterns in a string.
  return read("page/index.html")
    .replace("<style></style>", () => `<style>${style}</style>`)
    .replace("</script>", () => `${script}</script>`) + `${licence}\n${stamp()}\n`;
}

if (!Deno.args.includes("--check")) Deno.writeTextFileSync(BUNDLE, await build());
else if (!Deno.readTextFileSync(BUNDLE).includes(stamp())) {
  console.error("The sources of the web page have changed. Run: make page");
  Deno.exit(1);
}
