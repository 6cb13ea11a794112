/**
 * Checks the direction of imports. Some folders of src must not import certain others, and imports inside
 * src/broker go only downwards in the table of the architecture page.
 */
import { type Check, resolve, search } from "./tree.ts";

const PAGE = "rfcs/0001-architecture.md";
const BROKER = "src/broker/";
const IMPORT = /\b(?:from|import)[ (]\s*"(\.[^"]+)"/g;

/** Pairs of folders of src. The second builds on the first, so the first must not import it. */
const FORBIDDEN = [["config", "mosquitto"], ["auth", "listeners"], ["server", "cli"]];

export const layers: Check = (tree) => [...folderLayers(tree), ...brokerLayers(tree)];

const folderLayers: Check = (tree) =>
  FORBIDDEN.flatMap(([lower, upper]) =>
    [...search(tree, new RegExp(`^src/${lower}/`), IMPORT)].flatMap(({ path, place, match }) => {
      const target = resolve(path, match[1]);
      if (!target.startsWith(`src/${upper}/`)) return [];
      return `${place} imports ${target}, but src/${lower} must not import src/${upper}`;
    })
  );

const brokerLayers: Check = (tree) => {
  const table = /^\| In `src\/broker` .*\n((?:\|.*\n)+)/m.exec(tree.get(PAGE) ?? "");
  if (table === null) return [`${PAGE} has no table of ${BROKER}`];
  const rows = [...table[1].matchAll(/^\| (`[^|]+)/gm)].map(([, cell]) =>
    [...cell.matchAll(/`(.+?)`/g)].map(([, name]) => name)
  );
  const rowOf = (path: string) => {
    const name = path.slice(BROKER.length).replace(/\/.*/, "/");
    const listed = name.endsWith("/") || rows.flat().includes(name) ? name : "*.ts";
    return rows.findIndex((row) => row.includes(listed));
  };
  const findings = [...tree.keys()].filter((path) => path.startsWith(BROKER) && rowOf(path) < 0)
    .map((path) => `${path} is in no row of the table in ${PAGE}`);
  for (const { path, place, match } of search(tree, new RegExp(`^${BROKER}`), IMPORT)) {
    const target = resolve(path, match[1]);
    if (target.startsWith(BROKER) && rowOf(target) >= 0 && rowOf(target) < rowOf(path)) {
      findings.push(`${place} imports ${target}, which stands above it in ${PAGE}`);
    }
  }
  return findings;
};
