/**
 * The clients that fetch everything from a gateway. Each reads up to a new message, its marker, so
 * that it needs no time to tell that nothing more comes.
 */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { text } from "../../amqp/support/client.ts";
import { left, published } from "../../support/clients.ts";
import { ANSWER_MS, until } from "../../support/wait.ts";
import { ConnectionEnded, type Received, WireClient } from "../../support/wire.ts";
import { payload, resumed } from "../household.ts";
import {
  amqpClient,
  amqpContent,
  enqueue,
  FILTERS,
  type Fleet,
  HELD_PACKET,
  QUEUES,
  SENSORS,
  SITE,
} from "./fleet.ts";
import { type Arrival, arrivalOf, contentOf, type Entry, type Outlet } from "./ledger.ts";

/** The longest delay that a timer takes. */
const FOR_EVER_MS = 2 ** 31 - 1;

export class Clients implements AsyncDisposable {
  /** The fleet's ledger, and the markers. */
  readonly ledger: Entry[];
  readonly arrivals: Arrival[] = [];
  /** The topics of the gateway's alerts that have reached the centre. */
  readonly #alerts = new Set<string>();
  readonly #listening: Promise<void>;
  #visits = 0;

  private constructor(private readonly fleet: Fleet, private readonly office: WireClient) {
    this.ledger = [...fleet.ledger];
    this.#listening = this.#listen();
  }

  /** The centre must be running. */
  static async of(fleet: Fleet): Promise<Clients> {
    const office = await WireClient.connected(fleet.centre.port, { clientId: "office" });
    const subscriptions = ["readings", "alerts"].map((root) => ({
      filter: `${SITE}${root}/#`,
      qos: 1,
    }));
    await office.subscribe({ subscriptions });
    await office.expectSuback(1, [1, 1]);
    return new Clients(fleet, office);
  }

  /**
   * Writes to and reads from each kind of data.
   * @throws Error if the gateway refuses something, ends, or never delivers a marker
   */
  async visit(): Promise<void> {
    const { port } = this.fleet.gateway;
    const marker = JSON.stringify({ marker: ++this.#visits, temp: 0 });
    using device = await WireClient.connected(port, { clientId: "device" });
    const mark = async (outlets: Outlet[], topic: string, isOwed = false) => {
      const content = contentOf({ topic, payload: marker });
      const entries = outlets.map((outlet) => ({ outlet, content, isOwed: false }));
      this.ledger.push(...entries);
      await published(device, topic, marker, { retain: outlets.includes("retained") });
      for (const entry of entries) entry.isOwed = isOwed;
    };

    // A bridge keeps the order within a topic, so each topic needs a marker.
    await mark(["centre", "reader"], SENSORS[0], true);
    await mark(["centre"], SENSORS[1], true);
    for (const topic of SENSORS) {
      const wanted = contentOf({ topic, payload: marker });
      await this.#whileRunning(
        `${wanted} at the centre`,
        () =>
          this.arrivals.some(({ outlet, content }) => outlet === "centre" && content === wanted),
      );
    }
    await this.#read("reader", FILTERS.reader, marker);
    await this.#read("session", FILTERS.session, marker, async () => {
      // A clean start ends the old session, which publishes its Will.
      await left(await WireClient.connected(port, { clientId: "dying" }));
      await mark(["session"], "news/marker");
    });
    await this.#read("group", FILTERS.group, marker, () => mark(["group"], "tasks/marker"));
    await this.#release();
    // A new value could overtake the stored ones, so these markers are stored, and sort last.
    await mark(["values"], "state/zzz");
    await this.#read("values", "state/#", marker);
    await mark(["retained"], "lights/zzz");
    await this.#read("retained", "lights/#", marker);
    await this.#read("jobs", "$saguin/queue/jobs", marker, () => this.#command(marker));
    for (const queue of QUEUES) await this.#drain(queue, marker);
    await mark(["rows"], "meters/marker");
    await this.#readRows();
  }

  alertAtCentre(kind: string): Promise<unknown> {
    const topic = `${SITE}alerts/broker/${kind}/disk`;
    return this.#whileRunning(`the alert ${topic}`, () => this.#alerts.has(topic));
  }

  async problems(): Promise<{ kind: string; text: string }[]> {
    return (await this.#ask("overview/status")).problems;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.office.close();
    await this.#listening;
  }

  async #listen(): Promise<void> {
    try {
      for (;;) {
        const packet = await this.office.next(FOR_EVER_MS);
        if (packet.type !== "publish") continue;
        const topic = packet.topic.slice(SITE.length);
        if (topic.startsWith("alerts/")) this.#alerts.add(packet.topic);
        else this.arrivals.push(arrivalOf("centre", { ...packet, topic }));
        if (packet.qos > 0) await this.office.puback(packet.packetId);
      }
    } catch (error) {
      if (!(error instanceof ConnectionEnded) && !this.office.closed) throw error;
    }
  }

  #whileRunning(what: string, condition: () => boolean): Promise<unknown> {
    return until(what, () => {
      assert.ok(this.fleet.gateway.running, `the gateway ended before ${what}`);
      return condition();
    });
  }

  /** The client subscribes also if its session is there, as most programs do. */
  async #read(outlet: Outlet, filter: string, marker: string, mark?: () => Promise<void>) {
    const { port } = this.fleet.gateway;
    using client = outlet in FILTERS
      ? (await resumed(port, outlet)).client
      : await WireClient.connected(port, { clientId: outlet });
    await client.subscribe({ subscriptions: [{ filter, qos: 1 }] });
    for (let isSubscribed = false, hasMarker = false; !isSubscribed || !hasMarker;) {
      const packet = await client.next().catch((error) => {
        throw new Error(`${outlet}: ${error.message}`);
      });
      if (packet.type === "suback") {
        assert.deepEqual(packet.reasonCodes, [1], `${filter} is refused`);
        isSubscribed = true;
        await mark?.();
      } else if (packet.type === "publish") {
        this.arrivals.push(arrivalOf(outlet, packet));
        hasMarker ||= payload(packet) === marker;
        if (packet.qos > 0) await client.puback(packet.packetId);
        if (outlet === "jobs") await finishJob(client, packet);
      }
    }
    await left(client);
  }

  async #release(): Promise<void> {
    using client = (await resumed(this.fleet.gateway.port, "holder")).client;
    await client.pubrel(HELD_PACKET);
    await client.expect("pubcomp");
  }

  /** The jobs' marker comes from the centre, so that the bridge's inbound rule is tried too. */
  async #command(marker: string): Promise<void> {
    const content = contentOf({ topic: "jobs/marker", payload: marker });
    this.ledger.push({ outlet: "jobs", content, isOwed: false });
    using client = await WireClient.connected(this.fleet.centre.port, { clientId: "command" });
    await published(client, `${SITE}commands/marker`, marker);
  }

  async #drain(queue: string, marker: string): Promise<void> {
    using client = await amqpClient(this.fleet.ports.amqp);
    await enqueue(client, this.ledger, marker, queue);
    for (let body = ""; body !== marker;) {
      const got = await client.call(amqp.get(1, queue), "get-ok");
      body = text(got);
      const content = amqpContent(queue, `${got.exchange}/${got.key}`, body, got.properties!);
      this.arrivals.push({ outlet: "amqp", content });
      await client.send(amqp.ack(1, got.delivery));
    }
    await client.close();
  }

  async #readRows(): Promise<void> {
    for (const { topic, doc } of (await this.#ask("ingest/meters?limit=100")).rows) {
      const payload = JSON.stringify(doc);
      if (payload.includes("marker")) continue;
      this.arrivals.push({ outlet: "rows", content: contentOf({ topic, payload }) });
    }
  }

  async #ask(route: string) {
    const answer = await fetch(
      `http://127.0.0.1:${this.fleet.ports.operations}/v1/operations/${route}`,
      { headers: { connection: "close" }, signal: AbortSignal.timeout(ANSWER_MS) },
    );
    const body = await answer.text();
    assert.ok(answer.ok, `${route}: ${answer.status} ${body}`);
    return JSON.parse(body);
  }
}

function finishJob(worker: WireClient, { properties }: Received<"publish">): Promise<void> {
  return worker.publish({
    topic: properties.responseTopic!,
    payload: "ack",
    properties: { correlationData: properties.correlationData },
  });
}
