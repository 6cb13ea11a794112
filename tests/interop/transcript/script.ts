/**
 * Plays seeded steps against one executable, and returns what could be seen of it. Each step ends
 * with a marker that every connected reader waits for, so that no step depends on timing.
 */
import { BrokerProcess, type Place, temporaryPlace } from "../../support/broker_process.ts";
import { pinged, published, publishedTwice, subscribed } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { configuration, write } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { Random } from "../../support/random.ts";
import { WireClient } from "../../support/wire.ts";
import { FAMILIES, type Family, lineOf, Reader, type Stall } from "./reader.ts";

export type Transcript = Record<string, string[]>;

const STEPS = 150;
const RESTARTS = 2;

const ACL = `
roles:
  all:
    - {topic: "#", allow: [read, write]}
    - {topic: plain/secret/+, deny: [read]}
    - {topic: log/secret/+, deny: [read]}
    - {topic: state/secret/+, deny: [read]}
    - {channel: log, allow: [read, write]}
    - {channel: rows, allow: [read, write]}
    - {channel: state, allow: [read, write, delete]}
    - {channel: jobs, allow: [consume, write]}
anonymous: [all]
wide_filters: narrow
`;

const FILES = { acl: ACL, users: [], mqtt: "allow_anonymous: true" };

const ROWS = [
  "channels: name, kind, next, floor",
  "records: channel, offset, topic, headers, length(payload), retain, client, qos, group_copy, only_for",
  "latest_values: channel, topic, offset, headers, length(payload), retain, client, qos",
  "queue_items: channel, offset, attempts, topic",
  "positions: channel, reader, offset",
  "sessions: client, expiry, window",
  "saguin_subscriptions: client, filter, json_remove(options, '$.checksum')",
  "session_inflight: client, offset, qos, state, share_group",
  "share_groups: name",
  "share_returned: share_group, offset",
  "held_publishes: channel, client, topic",
  "readings: _id, _topic, doc",
];

/** The page's history, the random number of a stop, and how far a session has passed others' broadcasts. */
const TIMED_ROW = /\$saguin\/(operations|stop-marks)|^positions \["\$saguin\/broadcast/;

const COUNTER = /^saguin_\w+_total\b/;
const COUNTS_TIME = /seconds|bytes|commit|flush|timer|checkpoint|storage_(reads|writes)/;

class Script {
  readonly transcript: Transcript = { counters: [], rows: [], self: [] };
  readonly readers: Reader[] = [];
  readonly #operations = freePort();
  #broker!: BrokerProcess;
  #writer!: WireClient;
  #published = 0;

  constructor(private readonly random: Random) {
    for (const family of FAMILIES) {
      const shared = family === "jobs" ? [false] : [false, false, false, true, true];
      for (const [n, each] of shared.entries()) {
        this.readers.push(new Reader(`${family}-${n}`, family, each, random));
      }
    }
  }

  readonly #configuration = (place: Place): string => {
    write(place, FILES);
    return configuration(place, FILES, {
      provider: "sqlite",
      broker: `operations: {listen: {tcp: {address: "127.0.0.1:${this.#operations}"}}}`,
      channels:
        "log: {type: append}\nrows: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
      ingest: "routes: [{filter: rows/#, table: readings}]",
    });
  };

  async play(command: string[] | undefined): Promise<void> {
    await using broker = this.#broker = await BrokerProcess.start(
      this.#configuration,
      temporaryPlace(),
      command && (() => command),
    );
    for (let life = 0; life <= RESTARTS; life++) {
      if (life > 0) await broker.startAgain();
      using _writer = this.#writer = await WireClient.connected(broker.port, {
        clientId: "writer",
      });
      if (life === 0) await this.#hearOwnPublishes();
      for (let step = 0; step < STEPS / (RESTARTS + 1); step++) await this.#step();
      await this.#stop();
    }
  }

  /** Whether a publisher gets its own message before or after its PUBACK. */
  async #hearOwnPublishes(): Promise<void> {
    using client = await WireClient.connected(this.#broker.port, { clientId: "self" });
    for (const family of FAMILIES.filter((family) => family !== "jobs")) {
      await subscribed(client, `${family}/self`, 0);
      // The first message may still be read from storage, which takes longer than its PUBACK.
      for (const first of [true, false]) {
        await client.publish({ topic: `${family}/self`, payload: "0", qos: 1 });
        const lines = [lineOf(await client.next()), lineOf(await client.next())];
        this.transcript.self.push(...first ? lines.sort() : lines);
        await pinged(client);
      }
    }
    await client.disconnect();
  }

  async #step(): Promise<void> {
    const { random } = this;
    const reader = random.pick(this.readers);
    const leaves = reader.connected && random.chance(0.6);
    const connects = !reader.connected && random.chance(0.8);
    // A marker that raced with the scan of stored values could come twice.
    const stored = connects && reader.startsWithStored;
    if (!connects) await this.#burst(reader.family);
    else if (!stored) await reader.connect(this.#broker.port);
    // Stored values are sent in the order of their topics, so the marker sorts last.
    const marker = `${reader.family}/z-${1_000 + this.#published++}`;
    await publishedTwice(this.#writer, marker, "0", { retain: stored });
    if (stored) await reader.connect(this.#broker.port);
    const stall = leaves
      ? random.pick<Stall | undefined>(["publish", "pubrel", undefined])
      : undefined;
    await Promise.all(
      this.readers.filter(({ family, connected }) => connected && family === reader.family)
        .map((each) => each.readUpTo(marker, each === reader ? stall : undefined)),
    );
    if (leaves) await reader.leave();
  }

  /** No topic comes twice, because a slow reader of values may skip the older one. */
  async #burst(family: Family): Promise<void> {
    const { random } = this;
    for (const name of ["a", "b", "c", "secret/d", "e"].filter(() => random.chance(0.7))) {
      const size = random.pick([0, 5, 5, 5, 900]);
      const payload = size === 0 ? "" : `${this.#published++}`.padEnd(size);
      const options = {
        qos: random.below(3),
        retain: random.chance(0.3),
        properties: random.pick([
          {},
          {},
          {
            contentType: "text/plain",
            messageExpiry: 86_400,
            userProperties: [["unit", "C"] as const],
          },
        ]),
      };
      const publish = options.qos === 2 ? publishedTwice : published;
      await publish(this.#writer, `${family}/${name}`, payload, options);
    }
  }

  async #stop(): Promise<void> {
    for (const reader of this.readers) await reader.leave();
    await this.#writer.disconnect();
    const metrics = await (await fetch(`http://127.0.0.1:${this.#operations}/metrics`)).text();
    this.transcript.counters.push(
      ...metrics.split("\n").filter((line) => COUNTER.test(line) && !COUNTS_TIME.test(line)),
    );
    await this.#broker.stop();
    const database = openDatabase(this.#broker.database);
    for (const [table, columns] of ROWS.map((text) => text.split(": "))) {
      const rows = database.prepare(`SELECT ${columns} FROM ${table}`).all();
      const lines = rows.map((row) => `${table} ${JSON.stringify(Object.values(row))}`);
      this.transcript.rows.push(
        ...lines.filter((line) => !TIMED_ROW.test(line)).sort(),
      );
    }
    database.close();
  }
}

/** Without `command`, today's executable plays. */
export async function transcriptOf(seed: number, command?: string[]): Promise<Transcript> {
  const script = new Script(new Random(seed));
  using readers = new DisposableStack();
  for (const reader of script.readers) readers.use(reader);
  await script.play(command);
  return {
    ...Object.fromEntries(script.readers.map(({ name, lines }) => [name, lines])),
    ...script.transcript,
  };
}
