/** Brokers that are configured from the examples of the manual's pages about a plant. */
import * as YAML from "yaml";
import { examples } from "../../manual/pages.ts";
import { BrokerProcess, configurationText, type Place } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";

// deno-lint-ignore no-explicit-any
type Document = Record<string, any>;

/** Returns all YAML examples as one document. */
export function manualDocument(): Document {
  const all = ["sparkplug.md", "dead-node.md", "plant.md", "vda-5050.md"].flatMap((page) =>
    examples(`rfcs/manual/${page}`)
  ).filter(({ language }) => language === "yaml")
    .map(({ text }) => YAML.parse(text));
  return {
    ...Object.assign({}, ...all),
    ingest: { routes: all.flatMap(({ ingest }) => ingest?.routes ?? []) },
    alerts: { rules: Object.assign({}, ...all.map(({ alerts }) => alerts?.rules)) },
  };
}

/** Returns the examples without the bridge, and with a table `told` of every alert's messages. */
export function manualText(id: string, edit?: (document: Document) => void) {
  return (place: Place) => {
    const { broker, ingest, alerts } = manualDocument();
    const document = { ...YAML.parse(configurationText(place)), ingest, alerts };
    document.broker.id = id;
    Object.assign(document.broker.mqtt, broker.mqtt);
    ingest.routes.push({ filter: "$SYS/alerts/#", table: "told" });
    edit?.(document);
    return YAML.stringify(document);
  };
}

export function select(broker: BrokerProcess, sql: string): unknown[][] {
  using database = openDatabase(broker.database, { readOnly: true, timeout: 10_000 });
  return database.prepare(sql).all().map((row) => Object.values(row));
}

/** Returns the states that each alert has had, by its topic below `$SYS/alerts/`. */
export function told(broker: BrokerProcess): Record<string, string[]> {
  const states: Record<string, string[]> = {};
  const rows = select(broker, "SELECT substr(_topic, 13), doc ->> 'state' FROM told ORDER BY _id");
  for (const [topic, state] of rows as string[][]) (states[topic] ??= []).push(state);
  return states;
}
