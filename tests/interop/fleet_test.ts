/** Types the steps of fleet.md on a centre, an image and three cards, each of which is a folder. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { numbered, publish } from "../bridge/sites.ts";
import { example, examples, ROOT } from "../manual/pages.ts";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { ShellBroker, typed } from "../support/shell_broker.ts";
import { sleep, until } from "../support/wait.ts";

const CENTRE_PORT = freePort();
const PAGE_PORT = freePort();
const PASSWORD = "of the office";

/** A command that fails shows the logs of all brokers so far. */
const brokers: ShellBroker[] = [];

const steps = (heading: string) =>
  ["fleet.md", "fleet-monitoring.md"].flatMap((page) => examples(`rfcs/manual/${page}`)).filter((
    one,
  ) => one.heading === heading).map(({ text }) => text);

class Machine implements AsyncDisposable {
  readonly root = temporaryPlace().directory;
  readonly etc = `${this.root}/etc/saguin`;
  readonly port = freePort();
  readonly env = { PASSWORD, BACKUP: `${this.root}/backup.db`, MQTT_PORT: `${this.port}` };
  broker: ShellBroker | undefined;
  hasPage = false;

  constructor(image?: Machine) {
    Deno.mkdirSync(this.etc, { recursive: true });
    Deno.mkdirSync(`${this.root}/var/lib/saguin`, { recursive: true });
    if (image === undefined) return;
    cpSync(image.root, this.root, { recursive: true });
    const path = `${this.etc}/saguin.yaml`;
    Deno.writeTextFileSync(path, Deno.readTextFileSync(path).replaceAll(image.root, this.root));
  }

  #moved(text: string): string {
    return text.replaceAll(/ (?=\/(etc|var)\/)/g, ` ${this.root}`)
      .replace('":8883"', '"127.0.0.1:8883"').replace(/(?<=:|-p )8883/, `${CENTRE_PORT}`)
      .replace(":9883", `:${PAGE_PORT}`)
      .replace("centre.example", "localhost");
  }

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.etc}/${name}`, this.#moved(text), { mode: 0o600 });
  }

  /** Returns the output of the last command. */
  async type(
    commands: string,
    input = "",
    cwd = this.root,
    ready?: Promise<void>,
  ): Promise<string> {
    let last = "";
    for (const line of commands.replaceAll("\\\n", "").trim().split("\n")) {
      const verb = /^sudo systemctl (\w+) saguin$/.exec(line)?.[1];
      if (verb !== undefined) {
        await this.systemctl(verb);
        continue;
      }
      const LINE = this.#moved(line).replace(/^sudo | -g saguin/g, "")
        .replace(/^saguin/, executable());
      const env = { ...this.env, LINE };
      const { code, output } = await typed('sh -ec "$LINE"', { cwd, env }, input, ready)
        .catch((error) => ({ code: undefined, output: error.message }));
      assert.equal(code, 0, [line, output, ...brokers.map((each) => each.output)].join("\n"));
      last = output;
    }
    return last;
  }

  async systemctl(verb: string): Promise<void> {
    if (verb === "reload") return this.broker!.signal("SIGHUP");
    await this.broker?.end();
    if (verb === "stop") return;
    const env = { SAGUIN_MQTT_PORT: `${this.port}`, SAGUIN_HTTP_PORT: `${freePort()}` };
    if (this.hasPage) env.SAGUIN_HTTP_PORT = `${PAGE_PORT}`;
    const command = `${executable()} --config ${this.etc}/saguin.yaml`;
    this.broker = await ShellBroker.start(command, { cwd: this.root, env }, /broker is running/);
    brokers.push(this.broker);
  }

  worker(): Promise<ShellBroker> {
    const shell = { cwd: ROOT, env: { ...this.env, PATIENCE_S: "inf" } };
    return ShellBroker.start("/usr/bin/python3 tests/interop/worker.py", shell, /^/);
  }

  payloads(from: string): string[] {
    using database = openDatabase(`${this.root}/var/lib/saguin/saguin.db`);
    return database.prepare(`SELECT CAST(payload AS TEXT) AS text FROM ${from} ORDER BY offset`)
      .all().map(({ text }) => text);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.broker?.end("SIGKILL");
    Deno.removeSync(this.root, { recursive: true });
  }
}

Deno.test("a fleet is set up, commanded, repaired and restored as the manual says", async () => {
  await using centre = new Machine();
  centre.hasPage = true;
  const [centreFile, acl, addOffice, watch] = steps("The centre");
  const heading = "Turn on TLS";
  await centre.type(example("rfcs/manual/reference/by-hand.md", heading, "sh"), "", centre.etc);
  centre.write("saguin.yaml", centreFile.replace("for: 5m", "for: 1s"));
  centre.write("acl.yaml", acl);
  await centre.type(addOffice, `${PASSWORD}\n`);
  const [pageKeys, addOperator, listGateways] = steps("See how the gateways are doing");
  const path = `${centre.etc}/saguin.yaml`;
  Deno.writeTextFileSync(path, Deno.readTextFileSync(path).replace("broker:\n", pageKeys));
  await centre.type(addOperator, `${PASSWORD}\n`);

  await using image = new Machine();
  const [gatewayFile, emptyImage] = steps("Prepare an image");
  Deno.copyFileSync(`${centre.etc}/ca.pem`, `${image.etc}/ca.pem`);
  image.write("saguin.yaml", gatewayFile);
  image.write("centre.secret", "of a trial");
  await image.systemctl("start");
  await publish(image, "readings/boiler=on the bench");
  await image.type(emptyImage);

  const [newPassword, nameCard] = steps("Add a gateway, or replace its card");
  const setUp = async (card: Machine) => {
    await centre.type(newPassword);
    Deno.renameSync(`${centre.root}/centre.secret`, `${card.root}/centre.secret`);
    await card.type(nameCard);
  };
  const ledger: string[] = [];
  const assertArrived = async () => {
    const stored = () => centre.payloads("records WHERE channel = 'readings'");
    await until("the readings", () => stored().length >= ledger.length);
    assert.deepEqual(stored(), ledger);
  };
  const measure = async (card: Machine) => {
    const values = numbered(20, (n) => `${ledger.length + n}`);
    await publish(card, ...values.map((value) => `readings/boiler=${value}`));
    ledger.push(...values);
    await assertArrived();
  };
  const [request] = steps("Commands with replies");
  const command = (word: string, seconds = 60, ready?: Promise<void>) => {
    const own = request.replace("open", word).replace("481", word)
      .replace("interval 60", `interval ${seconds}`).replace("-W 60", "-W 300");
    return centre.type(own, "", centre.etc, ready);
  };
  const isStored = (word: string) => () =>
    centre.payloads("records WHERE channel = 'commands'").includes(word);
  const assertRan = async (worker: ShellBroker, ...words: string[]) => {
    await worker.prints(new RegExp(words.at(-1)!));
    assert.deepEqual(worker.output.match(/(?<=^jobs\/valve )\w+/gm), words);
  };

  await using first = new Machine(image);
  await setUp(first);
  await measure(first);
  await using firstWorker = await first.worker();
  assert.equal(await command("open"), "done\n");
  await assertRan(firstWorker, "open");
  await measure(first);
  const listed = await until("the gateway's report", async () => {
    const [row] = JSON.parse(await centre.type(listGateways)).rows;
    return row.version !== null && row;
  });
  assert.partialDeepStrictEqual(listed, { client_id: "gw-north", state: "connected" });
  await first.broker!.end("SIGKILL");
  const firstAlert = (flags = "") =>
    centre.type(`${watch.trim()} -C 1 -W 20 ${flags}`, "", centre.etc);
  assert.match(
    await firstAlert(),
    /^\$SYS\/alerts\/gateway\/sites\/gw-north\/status \{"state":"firing"/,
  );

  const card = Promise.withResolvers<void>();
  // An expired command gets no reply, so nobody waits for one.
  const stale = request.replace("mosquitto_rr", "mosquitto_pub").replace(/ -[We] \S+/g, "")
    .replace("open", "stale").replace("interval 60", "interval 1");
  await centre.type(stale, "", centre.etc);
  const waiting = command("waiting", 600, card.promise);
  await until("the stale command", isStored("stale"));
  await until("the waiting command", isStored("waiting"));
  await sleep(1_100);
  await using second = new Machine(image);
  await setUp(second);
  await using worker = await second.worker();
  card.resolve();
  assert.equal(await waiting, "done\n");
  const letters = () => second.payloads("records WHERE channel = 'jobs__dlq'");
  await until("the dead letter", () => letters().length > 0);
  assert.deepEqual(letters(), ["stale"]);
  await measure(second);

  await centre.type('saguin --backup /var/lib/saguin/saguin.db "$BACKUP"');
  assert.equal(await command("close"), "done\n");
  await measure(second);
  await centre.type(steps("Restore the centre")[0]);
  await assertArrived();
  await measure(second);
  assert.equal(await command("after"), "done\n");
  await assertRan(worker, "waiting", "close", "after");

  // A clean start under the gateway's id ends its session, as a long absence does.
  await second.broker!.end();
  await centre.type(
    "mosquitto_pub -h localhost -p 8883 --cafile /etc/saguin/ca.pem -i gw-north -u gw-north " +
      `-P $(cat "${second.root}/centre.secret") -q 1 -t sites/gw-north/alerts/leak -r -m wet`,
  );
  assert.equal(await firstAlert("-T '$SYS/#'"), "sites/gw-north/alerts/leak wet\n");
  const cleared = await centre.type(steps("Clear the alerts of an old card")[0]);
  assert.equal(JSON.parse(cleared).records, 0);
  assert.deepEqual(centre.payloads("latest_values WHERE topic LIKE 'sites/gw-north/alerts/%'"), []);
  await using third = new Machine(image);
  await setUp(third);
  await measure(third);
  await using lastWorker = await third.worker();
  assert.equal(await command("last"), "done\n");
  await assertRan(lastWorker, "last");
});
