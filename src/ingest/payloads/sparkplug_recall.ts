/** Copies Sparkplug births from a table's rows, which is where early releases kept them. */
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { BIRTHS_RECALLED } from "../../storage/notes/table_kinds.ts";
import { type Births, BIRTHS_AT_ONCE, type BirthWrites } from "./sparkplug_births.ts";
import { packDeclarations } from "./sparkplug_declarations.ts";
import { readSparkplugTopic } from "./sparkplug_topic.ts";

/**
 * Each table is searched only once. A failed write is only logged, so that the broker can start even
 * if the disk is full.
 */
export async function recallBirths(
  births: Births,
  provider: Provider,
  table: number,
  log: Log,
): Promise<void> {
  const note = `recalled/${provider.ingest().tables[table].name}`;
  const marks = new NoteStore(provider, BIRTHS_RECALLED);
  if (await marks.read(note)) return;
  const topics = await rememberFromRows(births, provider, table);
  let writes: BirthWrites[] = [];
  try {
    while (topics.length > 0) {
      writes = topics.splice(0, BIRTHS_AT_ONCE).flatMap((topic) => births.writesFor(topic) ?? []);
      await storeRows(provider, writes.flatMap(({ rows }) => rows));
    }
    await storeRows(provider, [marks.row(note, true)]);
  } catch (error) {
    for (const each of writes) each.failed();
    log.warn("cannot store Sparkplug births; the next start tries again", {
      error: errorText(error),
    });
  }
}

/** Returns the topics of the births that were not known yet. */
async function rememberFromRows(
  births: Births,
  provider: Provider,
  table: number,
): Promise<string[]> {
  const tables = provider.ingest();
  const scan = tables.scan({
    table: tables.tables[table].name,
    time: "_received_at",
    columns: ["_topic"],
    newestBy: ["_topic"],
    among: new Map(),
    conditions: [],
  });
  const topics = new Set<string>();
  for await (const rows of scan) for (const row of rows) topics.add(row[2] as string);
  const found: string[] = [];
  for (const topic of topics) {
    const { sender, kind } = readSparkplugTopic(topic);
    if (kind !== "BIRTH" || births.has(sender)) continue;
    const { rows: [row] } = await tables.query({ table, topic, conditions: [], limit: 1 });
    const details = row?.isJson ? JSON.parse(row.doc)?.details : undefined;
    // During a reload, a new birth can arrive while the row is read.
    if (!Array.isArray(details) || births.has(sender)) continue;
    const metrics = details.filter(Boolean).map(({ name, alias, datatype }) => (
      { name, alias, datatype }
    ));
    births.remember(topic, packDeclarations(metrics));
    found.push(topic);
  }
  return found;
}
