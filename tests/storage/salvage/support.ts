import { rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { salvage } from "../../../src/storage/damage/salvage/salvage.ts";
import { type Place, temporaryPlace } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";

export type Site = Place & Disposable & { readonly damaged: string };

/** The tests insert and change rows with SQL, which the checksums of a later release would notice. */
const WITHOUT_CHECKSUMS = "schema-22-0ae012c6";

/** What a release has stored is at `damaged`, and nothing is at `database` yet. */
export function stored(kind = "stopped", release: string = WITHOUT_CHECKSUMS): Site {
  const place = temporaryPlace();
  const from = fileURLToPath(
    new URL(`../../../fixtures/stored/${release}/${kind}/`, import.meta.url),
  );
  Deno.mkdirSync(`${place.directory}/old`);
  for (const { name } of Deno.readDirSync(from)) {
    const bytes = gunzipSync(Deno.readFileSync(from + name));
    Deno.writeFileSync(`${place.directory}/old/${name.replace(/\.gz$/, "")}`, bytes);
  }
  return {
    ...place,
    damaged: `${place.directory}/old/broker.db`,
    [Symbol.dispose]: () => rmSync(place.directory, { recursive: true, force: true }),
  };
}

export function salvaged({ damaged, database }: Site): ReturnType<typeof salvage> {
  for (const side of ["", "-wal", "-shm"]) rmSync(database + side, { force: true });
  return salvage(damaged, database, { copied() {}, checking() {} });
}

export function change(path: string, sql: string): void {
  using database = openDatabase(path);
  database.exec(sql);
}

export const upTo = (count: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;

/** Gives each kind of data several pages, with long rows, free pages and the user's own objects. */
export function enlarge(path: string): void {
  const payload = "CAST(printf('%d %.*c', i, iif(i % 9, 60, 2000 + 31 * i), 'x') AS BLOB)";
  const message = `'id' || i, 1798380484083446703 + i, iif(i % 2, '[["ü","1"]]', NULL), NULL,
    ${payload}, 0, NULL, iif(i % 4, 'writer', NULL), 1`;
  const each = (table: string, cells: string) =>
    `${upTo(120)} INSERT INTO ${table} SELECT ${cells} FROM n;`;
  change(
    path,
    [
      each("records", `'events', 2 + i, 'events/a', ${message}, 0, NULL`),
      each("latest_values", `'state', 'state/' || i, 1 + i, ${message}`),
      each("queue_items", `'jobs', 1 + i, 0, 0, 0, 'jobs/a', ${message}`),
      "UPDATE channels SET next = next + 120 WHERE name IN ('events', 'state', 'jobs');",
      each("sessions", "'c' || i, 3153600000, 1798380483314446703, 10, NULL, 0, NULL"),
      each(
        "positions",
        "'$saguin/broadcast', 'mqtt:c' || i, 2, 3153600000, 1798380483314446703, NULL",
      ),
      each("positions", "'log', 'mqtt:c' || i, i, 3153600000, 1798380483314446703, '1 2'"),
      each("session_inflight", "'c' || i, 1, 2, 1, 'sent', NULL"),
      each(
        "saguin_subscriptions",
        "'c' || i, 'log/#', i, (SELECT min(options) FROM saguin_subscriptions)",
      ),
      "INSERT INTO share_returned VALUES ('$share/desk/orders', 1);",
      "INSERT INTO amqp_exchange VALUES ('fan', 'fanout', 0, x'00000000', NULL, 0);",
      "INSERT INTO amqp_bind VALUES ('fan', 2, 'a' || char(0) || 'b', x'00000000', NULL);",
      "INSERT INTO saguin_amqp_exchange_bind VALUES ('amq.topic', 'fan', '#', x'00000000', NULL);",
      each("saguin_amqp_body", `i, ${payload}`),
      each("amqp_msg", `2, 10 + i, '', 'plant', x'100002', ${payload}, 0, NULL, 0, 0, NULL`),
      each("amqp_msg", "2, 200 + i, '', 'plant', x'100002', x'', 0, NULL, 0, 0, i"),
      each(
        "meters",
        `NULL, 'meter/a', 1798380484758, NULL, json_object('n', i, 'x', '' || ${payload})`,
      ),
      each("meters_daily", "NULL, 1798329600000 - i * 86400000, 1, i, i, i, i, 1, i, 1"),
      `CREATE TABLE "my sites" (name TEXT PRIMARY KEY, height REAL) STRICT, WITHOUT ROWID;
    CREATE TABLE visits (site TEXT NOT NULL REFERENCES "my sites", photo BLOB NOT NULL) STRICT;
    CREATE INDEX by_site ON visits (site);
    CREATE VIEW high AS SELECT name FROM "my sites" WHERE height > 5;`,
      each('"my sites"', "printf('site %d %.30c', i, 'x'), i / 2.0"),
      each("visits", `printf('site %d %.30c', i, 'x'), ${payload}`),
      `CREATE TRIGGER visited AFTER INSERT ON visits BEGIN UPDATE "my sites" SET height = 0; END;
    DELETE FROM records WHERE channel = 'log' AND offset < 1800;
    UPDATE channels SET floor = 1800 WHERE name = 'log';`,
    ].join("\n"),
  );
}
