/** Names a suggested table after the levels of its topics. */
import { tableFault } from "../../config/checks/ingest.ts";
import { LONGEST_NAME, SYSTEM_TABLE } from "../../config/checks/postgresql.ts";
import { identifierOf, numbered } from "./suggested_columns.ts";

/** A further level is added only while the name stays this short. */
const USUAL_LENGTH = 24;

/** A longer level is left out. This leaves room for the endings of the rollup and its indexes. */
const LONGEST_LEVEL = 36;

/** @param stored the names that are in use */
export function tableName(levels: readonly string[], stored: readonly string[], ending = "") {
  const [first = "readings", ...further] = levels
    .map((level) => identifierOf(level, Infinity).toLowerCase())
    .filter((word) => word !== "" && word.length <= LONGEST_LEVEL);
  let name = first;
  for (const word of further) {
    if (`${name}_${word}`.length > USUAL_LENGTH) break;
    name += `_${word}`;
  }
  name += ending;
  const taken = new Set(stored.map((each) => each.toLowerCase()));
  const isAllowed = [name, `${name}_hourly`]
    .every((each) => tableFault(each) === undefined && !SYSTEM_TABLE.test(each));
  return numbered(
    isAllowed ? name : `history_${name}`.slice(0, LONGEST_NAME - "999_hourly".length),
    (table) => ["", "_hourly", "_doc"].some((end) => taken.has(table + end)),
  );
}
