/** Searches the bytes of a running broker's files for what its operators have deleted. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { setTimeout } from "node:timers/promises";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { PURGED_DEAD_LETTERS } from "../../../src/storage/notes/broker_kinds.ts";
import { NoteStore } from "../../../src/storage/notes/store.ts";
import { SqliteProvider } from "../../../src/storage/sqlite/provider.ts";
import { fill, kept, receive } from "../../../bench/support/traffic.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
} from "../../support/broker_process.ts";
import { left, pinged, subscribed, taken } from "../../support/clients.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { ProcessRig } from "../../support/process_rig.ts";
import { hasHistory, LAST_RELEASE, releasedCommand } from "../../support/releases.ts";
import { InProcessServer } from "../../support/server.ts";
import { SmallDisk } from "../../support/small_disk.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { filesWith } from "./markers.ts";

const CHANNELS = `log: {type: append, filter: plant/+/log}
state: {type: latest, filter: plant/+/state}
jobs: {type: queue, retry: {max_attempts: 1}}`;
const ROUTES = `routes:
  - {filter: plant/+/meter, levels: {device: 2}, table: meters, columns: {note: TEXT}, index: [device, note]}`;

/** A payload fits into a small page, overflows a small one, or overflows a large one. */
const LENGTHS = [30, 700, 9_000];

const noteOf = (marker: string, n: number) =>
  JSON.stringify({ note: `${marker} `.repeat(Math.ceil(LENGTHS[n % 3] / (marker.length + 1))) });

async function returnJobs(port: number, count: number): Promise<void> {
  using worker = await WireClient.connected(port);
  await subscribed(worker, "$saguin/queue/jobs");
  await receive(
    worker,
    count,
    ({ properties: { responseTopic, correlationData } }) =>
      worker.publish({
        topic: responseTopic!,
        payload: "return",
        properties: { correlationData },
      }),
  );
  await pinged(worker);
}

class WipedSite extends ProcessRig {
  readonly amqpPort = freePort();
  database = "";

  static async open(
    options: BrokerOptions,
    disk?: SmallDisk,
    words = disk?.command(),
  ): Promise<WipedSite> {
    const site = new WipedSite();
    const command = words && (() => words);
    const text = (place: Place) => {
      Deno.writeTextFileSync(`${place.directory}/operators`, `ada:${cheapHash("pw")}:everything\n`);
      site.database = disk?.outside("broker.db") ?? place.database;
      return site.text(disk ? { ...place, database: `${disk.path}/broker.db` } : place, options);
    };
    site.broker = await BrokerProcess.start(text, undefined, command);
    await site.broker.line(/the broker is running/);
    return site;
  }

  text(place: Place, options: BrokerOptions): string {
    const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    return configurationText(place, {
      mqtt: "allow_anonymous: true",
      channels: CHANNELS,
      ingest: ROUTES,
      limits: "max_message_size: 256KiB",
      broker: `auth: {users: {}}\namqp: {${listen(this.amqpPort)}}\n` +
        `operations: {actions: true, password_file: ${place.directory}/operators, ` +
        `edits_file: ${place.directory}/edits.yaml, ${listen(this.operationsPort)}}`,
      ...options,
    });
  }

  /** Stores messages of all lengths for each marker in turn, so that they share pages. */
  async store(topic: (marker: string) => string, markers: string[], count = 30, retain = false) {
    const all = Array.from({ length: count }, (_, n) => n)
      .flatMap((n) => markers.map((marker) => [topic(marker), noteOf(marker, n)] as const));
    assert.deepEqual(new Set(await this.offerAll(all, retain)), new Set([0]));
  }

  /** Fills storage until it takes not even a short message. */
  async fillUp(): Promise<void> {
    for (const bytes of [100_000, 4_000, 1]) {
      while ((await this.offerAll([["plant/ballast/log", "x".repeat(bytes)]]))[0] === 0);
    }
  }

  async ask(method: string, path: string, body?: object) {
    const headers = { ...basic("ada", "pw"), "Content-Type": "application/json" };
    const answer = await this.askOperations(path, { method, headers, body: JSON.stringify(body) });
    assert.ok(answer.status < 300, `${path}: ${answer.status} ${answer.body}`);
    return answer.body && JSON.parse(answer.body);
  }

  act(name: string, body: object) {
    return this.ask("POST", `/v1/actions/${name}`, body);
  }

  /** Makes a dead letter for each marker, which the absent session `auditor` is owed. */
  async failJobs(markers: string[]): Promise<void> {
    const auditor = await kept(this.port, "auditor");
    await subscribed(auditor, "jobs/__dlq/#");
    await left(auditor);
    await this.offerAll(markers.map((marker, n) => [`jobs/${marker}`, noteOf(marker, n)]));
    await returnJobs(this.port, markers.length);
    await until("the dead letters", async () => (await this.#letters()).length === markers.length);
  }

  async #letters(): Promise<{ id: number; topic: string }[]> {
    return (await this.ask("GET", "queues/jobs?list=dead-letters")).rows;
  }

  async letterOf(marker: string): Promise<number> {
    return (await this.#letters()).find(({ topic }) => topic === `jobs/${marker}`)!.id;
  }

  async assertWipes(marker: string, deletion: () => Promise<unknown>): Promise<void> {
    await until(`${marker} in the files`, () => filesWith(this.database, marker).length > 0);
    await deletion();
    assert.deepEqual(filesWith(this.database, marker), [], marker);
  }

  /** The backup is checked as it is made. */
  async backUp(): Promise<string> {
    const path = `${this.broker.directory}/${crypto.randomUUID()}.db`;
    const { code, stderr } = await runToEnd(["--backup", this.database, path]);
    assert.equal(code, 0, stderr);
    return path;
  }
}

const erase = (site: WipedSite, device: string) => () =>
  site.ask("DELETE", `data?topic=plant/${device}/%23`);

for (const [pageSize, acknowledge] of [[512, "committed"], [4096, "synced"]] as const) {
  Deno.test(`05 17.53 what an operator deletes leaves files with pages of ${pageSize} bytes`, async (t) => {
    const options = { acknowledge, providerKeys: `page_size: ${pageSize}` };
    await using site = await WipedSite.open(options);

    await t.step("a device's rows, records, earlier values and retained messages", async () => {
      for (const end of ["meter", "log", "state", "config"]) {
        await site.store((name) => `plant/${name}/${end}`, ["leaver", "stayer"], 30, true);
      }
      await site.assertWipes("leaver", erase(site, "leaver"));
    });

    await t.step("rows", async () => {
      await site.store((name) => `plant/${name}/meter`, ["byname", "stayer"]);
      await site.assertWipes(
        "byname byname",
        () => site.ask("DELETE", "ingest/meters?device=byname"),
      );
      await site.store(() => "plant/stayer/meter", ["byid"], 1);
      await site.assertWipes("byid", () => site.ask("DELETE", "ingest/meters/121"));
    });

    await t.step("a retained message and a value", async () => {
      for (const topic of ["door", "plant/door/state"]) {
        await site.store(() => topic, ["keycode"], 3, true);
        await site.assertWipes("keycode", () => site.act("delete-retained", { topic }));
      }
    });

    await t.step("a session with its subscriptions and messages", async () => {
      const client = await kept(site.port, "lostvan");
      await subscribed(client, "lostvan/#");
      await left(client);
      await site.store((name) => `${name}/orders`, ["lostvan"]);
      await site.assertWipes("lostvan", () => site.act("forget-session", { client_id: "lostvan" }));
    });

    await t.step("jobs, and dead letters that a reader is owed", async () => {
      const all = { queue: "jobs", all: true };
      await site.store((name) => `jobs/${name}`, ["waitingjob"]);
      await site.assertWipes("waitingjob", () => site.act("purge-jobs", all));
      await site.failJobs(["letterone", ...Array(6).fill("lettermore")]);
      const id = await site.letterOf("letterone");
      await site.assertWipes(
        "letterone",
        () => site.act("purge-dead-letters", { queue: "jobs", id }),
      );
      await site.assertWipes("lettermore", () => site.act("purge-dead-letters", all));
      using back = await kept(site.port, "auditor");
      await subscribed(back, "after");
      await fill(site.port, 0, 1, () => "after");
      await taken(back, "after");
    });

    await t.step("AMQP messages", async () => {
      const login = { user: "worker", password: "correct horse" };
      await site.ask("POST", "/v1/users/add", { name: login.user, password: login.password });
      using client = await AmqpClient.connected(site.amqpPort, login);
      for (
        const deletion of [
          () => site.act("purge-amqp", { queue: "orders", all: true }),
          () => site.ask("DELETE", "/api/queues/%2F/orders/contents"),
          () => site.ask("DELETE", "/api/queues/%2F/orders"),
        ]
      ) {
        await client.declare("orders", { durable: true });
        for (let n = 0; n < 9; n++) {
          const properties = amqp.PERSISTENT;
          await client.send(amqp.publish(1, "", "orders", noteOf("ordered", n), { properties }));
        }
        const waiting = async () => (await site.ask("GET", "amqp-messages?queue=orders")).total;
        await until("the messages", async () => await waiting() === 9);
        await site.assertWipes("ordered", deletion);
      }
    });

    await t.step("a user", async () => {
      await site.ask("POST", "/v1/users/add", { name: "formeruser", password: "correct horse" });
      await site.assertWipes(
        "formeruser",
        () => site.ask("POST", "/v1/users/remove", { name: "formeruser" }),
      );
    });

    await t.step("records that a changed limit deletes at Delete now", async () => {
      await site.store(() => "plant/stayer/log", ["beyondlimit"]);
      await site.store(() => "plant/stayer/log", ["stayer"]);
      const channels = CHANNELS.replace("/log}", "/log, retention_bytes: 32KiB}");
      site.broker.configure((place) => site.text(place, { ...options, channels }));
      await site.broker.reload();
      await site.assertWipes(
        "beyondlimit",
        () => site.act("delete-now", { subject: "channel:log" }),
      );
    });

    await t.step("a dropped channel and a dropped table", async () => {
      await site.store(() => "plant/stayer/log", ["oldchannel"]);
      await site.store(() => "plant/stayer/meter", ["oldtable"]);
      await site.broker.stop();
      const channels = CHANNELS.replace(/^log.*\n/, "");
      const ingest = ROUTES.replace("meters", "others");
      site.broker.configure((place) => site.text(place, { ...options, channels, ingest }));
      await site.broker.startAgain();
      await site.assertWipes("oldchannel", () => site.act("drop-channel", { channel: "log" }));
      const change = { change: "delete-table", table: "meters", delete_rows: true };
      await site.assertWipes("oldtable", () => site.ask("POST", "edits", change));
    });

    assert.equal(filesWith(await site.backUp(), "stayer").length, 1);
  });
}

Deno.test("05 17.53 a wipe that a reader holds up spares no backup, and survives a kill", async () => {
  await using site = await WipedSite.open({});
  await site.store((name) => `plant/${name}/log`, ["leaver", "stayer"]);
  {
    using reader = new DatabaseSync(site.database, { readOnly: true });
    reader.exec("BEGIN; SELECT count(*) FROM records");
    await erase(site, "leaver")();
    assert.deepEqual(filesWith(await site.backUp(), "leaver"), []);
    await site.broker.kill();
  }
  assert.notDeepEqual(filesWith(site.database, "leaver"), []);
  await site.broker.startAgain();
  await site.broker.line(/deleted data is wiped/);
  assert.deepEqual(filesWith(site.database, "leaver"), []);
  assert.throws(() => Deno.statSync(`${site.database}.wipe-due`), Deno.errors.NotFound);
});

Deno.test("05 17.53 a wipe that stays held up is a problem until it is done", async () => {
  // The pauses between the tries would add up to a minute.
  const sqlite = class extends SqliteProvider {
    constructor(given) {
      const after = (ms, run) => given.timers.after(Math.min(ms, 200), run);
      super({ ...given, timers: { after } });
    }
  };
  await using server = await InProcessServer.start({ channels: CHANNELS, sqlite });
  const problemsAre = (count: number) =>
    until(`${count} problems`, async () => {
      await server.time.pass(10_000);
      return (await server.problems("not_erased")).length === count;
    });
  {
    using reader = new DatabaseSync(server.place.database, { readOnly: true });
    reader.exec("BEGIN; SELECT count(*) FROM records");
    await server.publish(["plant/leaver/log", "1"]);
    await server.broker.routes.channel("log").provider.wipeDeleted();
    await problemsAre(1);
    assert.match((await server.problems("not_erased")).join(), /keeps a transaction open/);
  }
  await problemsAre(0);
});

Deno.test("05 17.50 purged dead letters that a start cannot erase reach no reader, and are a problem", async () => {
  await using server = await InProcessServer.start({ channels: CHANNELS });
  const { unresolved, deadLetters: { provider, store } } = server.broker.routes.channel("jobs");
  // Storage reads a large payload apart from its record.
  await server.publish(
    ["jobs/small", "1"],
    ["jobs/large", "x".repeat(200_000)],
    ["jobs/kept", "3"],
  );
  await returnJobs(server.port, 3);
  await until("the dead letters", () => unresolved.count() === 3);
  const notes = await NoteStore.open(provider, PURGED_DEAD_LETTERS);
  await notes.write(`purged/${store.channel}`, [[1, 3]]);
  store.erase = () => Promise.reject(new StorageFailure("failed", "the card is read-only"));
  await unresolved.load();

  using reader = await kept(server.port, "auditor");
  await subscribed(reader, "jobs/__dlq/#");
  await taken(reader, "jobs/__dlq/kept");
  const topics = ({ records }) => records.map(({ message }) => message.topic);
  assert.deepEqual(topics(await store.readFrom(1, 9, 1e6)), ["$", "$", "jobs/__dlq/kept"]);
  assert.deepEqual(topics(await store.readMatching(1, ["#"], 9, 1e6)), ["jobs/__dlq/kept"]);
  assert.match((await server.problems("not_erased")).join(), /queue jobs .* still in storage/);
});

Deno.test("05 17.50 a purge of all dead letters leaves a retried one to its readers", async () => {
  await using site = await WipedSite.open({});
  await site.failJobs(["before", "retried", "after"]);
  await site.act("retry-dead-letters", { queue: "jobs", id: await site.letterOf("retried") });
  await site.act("purge-dead-letters", { queue: "jobs", all: true });
  using back = await kept(site.port, "auditor");
  await taken(back, "jobs/__dlq/retried");
  await subscribed(back, "after");
  await fill(site.port, 0, 1, () => "after");
  await taken(back, "after");
});

Deno.test("05 17.53 a large file is wiped in the background, and loses no publish meanwhile", async () => {
  await using site = await WipedSite.open({});
  const payload = "leaver ".repeat(9_000);
  await fill(site.port, 0, 600, () => "plant/leaver/log", { payload });
  await erase(site, "leaver")();
  let stored = 0;
  for (; !site.broker.lines.some((line) => /deleted data is wiped/.test(line)); stored += 30) {
    await site.store(() => "plant/stayer/log", ["stayer"]);
  }
  assert.deepEqual(filesWith(site.database, "leaver"), []);
  await site.broker.kill();
  const { code, stdout } = await runToEnd(["--check-storage", site.database]);
  assert.equal(code, 0, stdout);
  using database = new DatabaseSync(site.database, { readOnly: true });
  const count = "SELECT count(*) AS n FROM records WHERE topic = 'plant/stayer/log'";
  assert.equal(database.prepare(count).get()!.n, stored);
});

for (const full of ["at max_bytes", "on a full disk"]) {
  Deno.test(`05 17.53 a deletion is wiped ${full}, and makes room`, async () => {
    await using disk = full === "on a full disk" ? await SmallDisk.mount("24m") : undefined;
    await using site = await WipedSite.open(disk ? {} : { providerKeys: "max_bytes: 12MiB" }, disk);
    for (const end of ["log", "meter"]) {
      await site.store((name) => `plant/${name}/${end}`, ["leaver", "stayer"], 300);
    }
    disk?.fill();
    await site.fillUp();
    await site.assertWipes("leaver", erase(site, "leaver"));
    await site.store(() => "plant/stayer/log", ["stayer"], 3);
  });
}

Deno.test("05 17.50 a start erases the dead letters that the last release purged and kept", {
  ignore: !hasHistory(),
}, async () => {
  await using site = await WipedSite.open({}, undefined, releasedCommand(LAST_RELEASE));
  await site.failJobs(["purgedletter", "keptletter"]);
  await site.act("purge-dead-letters", { queue: "jobs", id: await site.letterOf("purgedletter") });
  assert.equal(await site.letterOf("keptletter"), 2);
  await site.broker.stop();
  site.broker.command = undefined;
  await site.broker.startAgain();
  using back = await kept(site.port, "auditor");
  await taken(back, "jobs/__dlq/keptletter");
});

Deno.test("wipes beside publishers, retention and another program's writes damage nothing", async () => {
  const channels = CHANNELS.replace("/log}", "/log, retention_bytes: 256KiB}");
  await using site = await WipedSite.open({ channels });
  const rounds = 25;
  const repeat = async (work: (n: number) => Promise<unknown>) => {
    for (let n = 0; n < rounds; n++) await work(n);
  };
  {
    using other = new DatabaseSync(site.database, { timeout: 60_000 });
    other.exec("CREATE TABLE own (note TEXT)");
    await Promise.all([
      ...["log", "state", "meter"].map((end) =>
        repeat(() => site.store((name) => `plant/${name}/${end}`, ["leaver", "stayer"], 9))
      ),
      repeat(async (n) => {
        const erasing = erase(site, "leaver")();
        await setTimeout(n);
        other.prepare("INSERT INTO own VALUES (?)").run(noteOf("own", n));
        await erasing;
      }),
    ]);
    const notes = (from: string) =>
      other.prepare(`SELECT note FROM ${from}`).all().map(({ note }) => note);
    assert.deepEqual(notes("own"), Array.from({ length: rounds }, (_, n) => noteOf("own", n)));
    assert.deepEqual(
      notes("meters WHERE device = 'stayer' ORDER BY _id"),
      Array.from({ length: 9 * rounds }, (_, n) => JSON.parse(noteOf("stayer", n)).note),
    );
  }
  await site.broker.kill();
  const { code, stdout } = await runToEnd(["--check-storage", site.database]);
  assert.equal(code, 0, stdout);
});
