/**
 * A standby joins the broker. The server then ends their sessions, stands still for longer than the
 * lease, and drops the owner's connections without the owner's knowledge. Only the last fault may
 * cause a takeover, and the two brokers must never acknowledge at the same time.
 */
import assert from "node:assert/strict";
import { parse, stringify } from "yaml";
import { cutOff } from "../../../crash/publisher.ts";
import { BrokerProcess } from "../../../support/broker_process.ts";
import { freePort } from "../../../support/ports.ts";
import { sleep, within } from "../../../support/wait.ts";
import { WireClient } from "../../../support/wire.ts";
import { health } from "../../postgresql/support/plant.ts";
import { FOREVER_MS, PASSWORD, TRUSTED_USER } from "../clients/client.ts";
import type { Fault } from "../plan.ts";
import { type Run, STANDSTILL_MS } from "../run.ts";

const LEASE_SECONDS = 3;
const PROBE_EVERY_MS = 20;

/** Publishes without end on a topic that nobody reads, so that no write is needed for an answer. */
class Probe implements AsyncDisposable {
  /** The time at which the first acknowledgement arrived. */
  firstAnswered = Infinity;
  /** The time at which the last acknowledged publish was sent. */
  lastSent = -Infinity;
  #client: WireClient | undefined;
  #ended = false;
  readonly #running: Promise<void>;

  constructor(private readonly run: Run, private readonly port: number) {
    this.#running = this.#repeat();
  }

  async #repeat(): Promise<void> {
    for (; !this.#ended; await sleep(PROBE_EVERY_MS)) {
      await this.#publish().catch((error) => {
        if (!cutOff(error) && !this.#ended) this.run.ledger.fail(`a probe failed: ${error}`);
      });
    }
  }

  async #publish(): Promise<void> {
    using client = this.#client = await WireClient.open(this.port);
    const clientId = `probe-${this.port}`;
    await client.connect({ clientId, userName: TRUSTED_USER, password: PASSWORD });
    if (this.#ended || (await client.next(FOREVER_MS)).type !== "connack") return;
    for (; !this.#ended; await sleep(PROBE_EVERY_MS)) {
      const sent = performance.now();
      await client.publish({ topic: "probe/lease", payload: "", qos: 1, packetId: 1 });
      const answer = await client.next(FOREVER_MS);
      if (answer.type !== "puback") return;
      if (answer.reasonCode >= 0x80) continue;
      this.firstAnswered = Math.min(this.firstAnswered, performance.now());
      this.lastSent = sent;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended = true;
    this.#client?.[Symbol.dispose]();
    await this.#running;
  }
}

/** Starts a standby with the run's configuration, its own ports and its own way to the server. */
async function startStandby(run: Run) {
  const [document, operations] = [parse(run.configuration), freePort()];
  const standby = await BrokerProcess.start(
    ({ port }) => {
      const { broker } = document;
      broker.mqtt.listen.tcp.address = `127.0.0.1:${port}`;
      broker.operations.listen.tcp.address = `127.0.0.1:${operations}`;
      if (broker.amqp) broker.amqp.listen.tcp.address = `127.0.0.1:${freePort()}`;
      if (broker.http) broker.http.listen.tcp.address = `127.0.0.1:${freePort()}`;
      const { store } = broker.storage.providers;
      store.url = store.url.replace(`:${run.store.cable.port}/`, `:${run.store.server.port}/`);
      store.url += "&application_name=standby";
      return stringify(document);
    },
    undefined,
    undefined,
    async () => await health({ operations }) !== undefined,
  );
  return Object.assign(standby, { operations });
}

export const pair: Fault = {
  name: "takeover",
  async strike(run) {
    const { ledger, store: { server, cable } } = run;
    const ownerIs = async (answer: string) =>
      await health({ operations: run.operationsPort }) === answer;
    const sessions = (name: string, selected = "pid") =>
      server.sql(
        "public",
        `SELECT ${selected} FROM pg_stat_activity WHERE usename = 'saguin' AND application_name = $1`,
        name,
      );
    run.set("broker.standby", true);
    run.set("broker.storage.providers.store.lease", `${LEASE_SECONDS}s`);
    await run.stop();
    await run.start();
    await using standby = await startStandby(run);
    await using atOwner = new Probe(run, run.place.port);
    await using atStandby = new Probe(run, standby.port);
    const goesOn = async () => {
      const since = performance.now();
      await run.until("the owner to go on", () => atOwner.lastSent > since);
      await run.traffic(20);
      assert.equal(await health(standby), "503 standby", "a healthy owner was replaced");
    };
    await run.until(
      "the standby's connections",
      async () => (await sessions("standby")).length > 1,
    );
    ledger.refusing = true;

    await run.burst();
    ledger.step("the server ends the owner's sessions");
    await sessions("saguin", "pg_terminate_backend(pid)");
    await goesOn();

    await run.burst();
    ledger.step("the server stands still for longer than the lease");
    await server.pause(() => run.until("the lease to end", () => ownerIs("503 unconfirmed")));
    await goesOn();

    // The pause has used up most of the lease. Only a fresh lease lets two brokers overlap.
    const { schema } = parse(run.configuration).broker.storage.providers.store;
    const beat = async () => (await server.sql(schema, "SELECT beat FROM saguin_lease"))[0][0];
    const beatBefore = await beat();
    await run.until("the owner to renew its lease", async () => await beat() !== beatBefore);

    await run.burst();
    ledger.step("the owner's connections end at the server, and the owner hears nothing");
    cable.cutAtServer();
    await run.until("the standby to acknowledge", () => atStandby.lastSent > 0);
    await run.until("the owner to doubt its lease", () => ownerIs("503 unconfirmed"));
    if (atOwner.lastSent > atStandby.firstAnswered) {
      ledger.fail("two brokers acknowledged at the same time");
    }
    cable.reset();
    assert.equal(
      (await within("the replaced owner's end", run.broker.ended, STANDSTILL_MS)).code,
      1,
    );

    ledger.step("the standby hands over to the restarted broker");
    await Promise.all([run.start(), standby.stop().then(({ code }) => assert.equal(code, 0))]);
  },
};
