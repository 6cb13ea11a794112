/** Lets a query group by Sparkplug's senders. A sender goes by the topic of its data, as in alerts. */
import type { IngestScan, RowChoice, ScannedRow } from "../../storage/contract/ingest.ts";
import { sparkplugSender } from "../facts/sender.ts";
import { filterOfSender } from "../facts/sender_filter.ts";

/** Widens a choice of topics to the births, data and deaths of their senders. */
export function withWholeSenders({ filter, among, conditions }: RowChoice): RowChoice {
  const topics = among.get("_topic")?.flatMap((topic) => {
    const sender = sparkplugSender(String(topic));
    return sender
      ? (["BIRTH", "DATA", "DEATH"] as const).map((kind) => sender.topicOf(kind))
      : topic;
  });
  return {
    filter: filter && filterOfSender(filter),
    among: topics ? new Map(among).set("_topic", [...new Set(topics)]) : among,
    conditions,
  };
}

/** Gives each row the topic of its sender's data. Commands come from others, and are left out. */
export function asSenders(
  { columns }: IngestScan,
  rows: readonly ScannedRow[],
): readonly ScannedRow[] {
  const places = columns.flatMap((name, i) => name === "_topic" ? 2 + i : []);
  if (places.length === 0) return rows;
  const senders = new Map<string, ReturnType<typeof sparkplugSender>>();
  return rows.flatMap((row) => {
    const sender = senders.getOrInsertComputed(String(row[places[0]]), sparkplugSender);
    if (sender === undefined || sender.kind === "DATA") return [row];
    if (sender.kind === "CMD") return [];
    const [id, time, ...cells] = row;
    for (const place of places) cells[place - 2] = sender.topicOf("DATA");
    return [[id, time, ...cells]];
  });
}
