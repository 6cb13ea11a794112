/**
 * The checks of `make check` that hold pages, comments and code against each other. Prints each finding,
 * and ends with code 1 if there is one.
 *
 *     deno run --allow-read tests/checks/main.ts [ROOT]
 */
import { coverageOfRules, idsInComments } from "../coverage_of_rules.ts";
import { fileUrls } from "./file_urls.ts";
import { freeSpace } from "./free_space.ts";
import { guide } from "./guide.ts";
import { importedNames } from "./imports.ts";
import { iteration } from "./iteration.ts";
import { cycles, layers } from "./layers.ts";
import { links, paths } from "./links.ts";
import { loading } from "./loading.ts";
import { logMessages } from "./log_messages.ts";
import { typeNames } from "./names.ts";
import { readTree } from "./tree.ts";
import { wrappers } from "./wrappers.ts";

const CHECKS = [
  coverageOfRules,
  idsInComments,
  layers,
  cycles,
  loading,
  importedNames,
  iteration,
  freeSpace,
  links,
  guide,
  paths,
  logMessages,
  typeNames,
  fileUrls,
  wrappers,
];

const tree = readTree(`${Deno.args[0] ?? "."}/`);
const findings = CHECKS.flatMap((check) => check(tree));
for (const finding of findings) console.log(finding);
Deno.exit(findings.length === 0 ? 0 : 1);
