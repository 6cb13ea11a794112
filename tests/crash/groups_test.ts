/** One, four and one member again over a stored log, while members and the broker are killed. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { expectNoDamage } from "../support/damage_reports.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { EagerClient, filled } from "../support/eager_client.ts";
import { text } from "../support/house.ts";
import { type Random, seeded } from "../support/random.ts";
import { patient, until, within } from "../support/wait.ts";
import { openDatabase } from "../support/database.ts";

const RECORDS = 100_000;
const TOPICS = 200;
const WINDOW = 200;

/** For a fifth of the records, on a machine with other work. */
const STAGE_MS = patient(60_000);

const enum Fate {
  Unseen,
  /** A member acknowledged it: it must not come again. */
  Acknowledged,
  /** A kill may have taken the acknowledgement. */
  Doubtful,
}

/** The members of one group, and what they have acknowledged. Record `n` has offset `n + 1`. */
class Team {
  readonly #fates = new Uint8Array(RECORDS);
  readonly #members = new Map<string, { client: EagerClient; heard: number[] }>();
  readonly #faults: string[] = [];
  #seen = 0;
  #wanted = { count: Infinity, reached: () => {} };

  constructor(
    private readonly broker: BrokerProcess,
    private readonly name: string,
    private readonly random: Random,
  ) {}

  async join(...clientIds: string[]): Promise<void> {
    await Promise.all(clientIds.map(async (id) => {
      const heard: number[] = [];
      const properties = { receiveMaximum: WINDOW, sessionExpiry: this.random.pick([0, 600]) };
      const options = { clientId: `${this.name} ${id}`, cleanStart: false, properties };
      const client = await EagerClient.connected(this.broker.port, options, (packet) => {
        const record = Number(text(packet));
        heard.push(record);
        this.#heard(record);
      });
      this.#members.set(id, { client, heard });
      await client.subscribe(`$share/${this.name}/log/#`, 1);
    }));
  }

  #heard(record: number): void {
    const fates = this.#fates;
    if (fates[record] === Fate.Acknowledged) this.#faults.push(`${record} came again`);
    const early = fates[record - TOPICS] === Fate.Unseen;
    const late = fates[record + TOPICS] === Fate.Acknowledged;
    if (this.name.endsWith(":ordered") && (early || late)) {
      this.#faults.push(`${record} is out of order`);
    }
    if (fates[record] === Fate.Unseen && ++this.#seen >= this.#wanted.count) this.#wanted.reached();
    fates[record] = Fate.Acknowledged;
  }

  /** Waits until so many records in a hundred were acknowledged. */
  async at(percent: number): Promise<void> {
    const count = RECORDS * percent / 100 - (percent < 100 ? this.random.below(RECORDS / 50) : 0);
    const reached = new Promise<void>((reached) => this.#wanted = { count, reached });
    if (this.#seen < count) await within(`${count} records of ${this.name}`, reached, STAGE_MS);
    this.assertFaultless();
  }

  assertFaultless(): void {
    assert.deepEqual(this.#faults.slice(0, 5), []);
  }

  async leave(id: string): Promise<void> {
    await this.#members.get(id)!.client.leave();
    this.#members.delete(id);
  }

  /** The acknowledgements of its last window may not have reached the broker. */
  kill(id: string): void {
    const { client, heard } = this.#members.get(id)!;
    client[Symbol.dispose]();
    this.#members.delete(id);
    for (const record of heard.slice(-WINDOW)) this.#fates[record] = Fate.Doubtful;
  }

  /** Only what the file does not have as done may come again. */
  async killBroker(): Promise<void> {
    await this.broker.kill();
    for (const { client } of this.#members.values()) await client.ended;
    await this.broker.startAgain();
    expectNoDamage(this.broker.lines);
    const done = this.stored();
    this.#fates.forEach((fate, record) => {
      if (done[record] === 1) assert.notEqual(fate, Fate.Unseen, `${record} was stored as done`);
      else if (fate === Fate.Acknowledged) this.#fates[record] = Fate.Doubtful;
    });
    await this.join(...this.#members.keys());
  }

  stored(): Uint8Array {
    using database = openDatabase(this.broker.database, { readOnly: true });
    const { offset, acknowledgedRanges } = database.prepare(
      "SELECT offset, beyond AS acknowledgedRanges FROM positions WHERE reader = ?",
    )
      .get(`group:${this.name}/log/#`) as { offset: number; acknowledgedRanges: string | null };
    let at = offset - 1;
    const done = new Uint8Array(RECORDS).fill(1, 0, at);
    acknowledgedRanges?.split(" ").forEach((length, i) =>
      done.fill(i % 2, at, at += Number(length))
    );
    return done;
  }
}

Deno.test("D9.21 a group that grows, shrinks and is killed misses no record and repeats none that is stored as done", async () => {
  const random = seeded("groups under kills");
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { logLevel: "error", channels: "log:\n  type: append" })
  );
  await filled(broker.port, RECORDS, (i) => [`log/${i % TOPICS}`, `${i}`]);
  for (let round = 0; round < CAMPAIGN / 10; round++) {
    for (const name of [`${round}`, `${round}:ordered`]) {
      const team = new Team(broker, name, random);
      await team.join("a");
      await team.at(10);
      await team.join("b", "c", "d");
      await team.at(25);
      team.kill("b");
      await team.at(35);
      await team.join("b");
      await team.at(50);
      await team.killBroker();
      await team.at(65);
      await team.leave("a");
      await team.leave("b");
      await team.at(80);
      team.kill("c");
      await team.at(100);
      await until("every record stored as done", () => !team.stored().includes(0));
      await team.leave("d");
      team.assertFaultless();
    }
  }
});
