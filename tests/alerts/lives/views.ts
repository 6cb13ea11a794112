/** Reads what a broker says of the devices, as an operator would. */
import type { GatewayAndCentre, Place } from "./site.ts";

export const TABLE_VIEWS = ["last", "devices", "changes"] as const;
export type View = "alert" | typeof TABLE_VIEWS[number];

interface Row {
  readonly _topic: string;
  readonly id?: string | null;
  readonly state?: string;
  readonly kind?: string;
  readonly _dead?: number | null;
}

/** A status device goes by its topic and its id, and a node or PLC by the topic of its data. */
export const keyOf = (topic: string, id?: string | null) => id ? `${topic} ${id}` : topic;

export interface Shown {
  readonly dead: Record<View, Set<string>>;
  readonly hot: Set<string>;
}

/** After this long, `devices` reads no further device's recent rows. */
const LONGEST_LIST_MS = 3_000;

/** If a busy machine has cut a list of devices short, this asks for each of its topics alone. */
async function rowsAt(site: GatewayAndCentre, place: Place, path: string): Promise<Row[]> {
  const { rows, took_ms = 0 } = await site.answer(place, `ingest/${path}`);
  if (took_ms < LONGEST_LIST_MS) return rows;
  const [route, query] = path.split("?");
  const parameters = new URLSearchParams(query);
  const whole = [];
  for (const topic of new Set<string>(rows.map(({ _topic }) => _topic))) {
    parameters.set("topic", topic);
    whole.push(...(await site.answer(place, `ingest/${route}?${parameters}`)).rows);
  }
  return whole;
}

export async function shownAt(
  site: GatewayAndCentre,
  place: Place,
  withTables: boolean,
): Promise<Shown> {
  const dead = { alert: new Set(), last: new Set(), devices: new Set(), changes: new Set() };
  const shown = { dead, hot: new Set() } as Shown;
  for (const { rule, topic, by } of (await site.answer(place, "alerts")).alerts) {
    const ofData = topic.replace(/\/([ND])(BIRTH|DEATH)\//, "/$1DATA/");
    (rule.startsWith("hot") ? shown.hot : dead.alert).add(keyOf(ofData, by));
  }
  if (!withTables) return shown;
  const read = async (view: View, path: string, isDead: (row: Row) => boolean) => {
    const rows = await rowsAt(site, place, path);
    // The last row of a series is the end of its changes.
    const ends = new Map<string, Row>(rows.map((row: Row) => [keyOf(row._topic, row.id), row]));
    for (const [key, row] of ends) if (isDead(row)) dead[view].add(key);
  };
  const isOffline = ({ state }: Row) => state === "offline";
  for (const table of ["dated", "undated"]) {
    for (const [level, by] of [["alone", "_topic"], ["shared", "_topic,id"]]) {
      const topic = `topic=status/${table}/${level}/%23`;
      await read("last", `${table}/last?${topic}&by=${by}&values=state`, isOffline);
      await read("changes", `${table}/changes?${topic}&by=${by}&values=state&from=0`, isOffline);
      const ofDevices = `${table}/devices?${topic}${level === "shared" ? "&by=id" : ""}&limit=200`;
      await read("devices", ofDevices, isOffline);
    }
  }
  const isDeath = ({ kind }: Row) => kind!.endsWith("DEATH");
  await read("last", "edge/last?by=_sender&values=kind", isDeath);
  await read("changes", "edge/changes?by=_sender&values=kind&from=0", isDeath);
  await read("devices", "edge/devices?by=_sender&limit=200", ({ _dead }) => _dead === 1);
  return shown;
}
