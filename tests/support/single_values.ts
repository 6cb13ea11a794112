/** A table of single values for each form of payload. */

const routeOf = (table: string, key: string) =>
  `{filter: ${table}/#, table: ${table}, store_cleared: true, ` +
  `columns: {number: {type: REAL, from: ${key}}, text: {type: TEXT, from: ${key}}}, ` +
  `rollups: [{table: ${table}_hourly, every: 1h, by: [_topic], values: [number]}]}`;

/** The topics below `bare` and `wrapped` go to the tables of these names. */
export const SINGLE_TABLES = `ingest:
  routes:
    - ${routeOf("bare", "payload")}
    - ${routeOf("wrapped", "value")}
`;

/** Stands for an empty retained message. */
export const CLEARED = "";

/** Returns the messages that give a topic these values, in the form of its table. */
export function valuesOn(topic: string, ...values: unknown[]) {
  return values.map((value) => {
    const isBare = value === CLEARED || topic.startsWith("bare/");
    return [topic, isBare ? String(value) : JSON.stringify({ value }), { retain: true }] as const;
  });
}
