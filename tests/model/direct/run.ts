/** Carries one scenario out against a broker in this process, and throws at the first broken promise. */
import { DirectWay } from "../../../src/broker/publishing/direct/direct_way.ts";
import { acl } from "../../auth/support.ts";
import { loadOptions } from "../../support/assembly.ts";
import { InProcessBroker } from "../in_process_broker.ts";
import { Connection } from "./connection.ts";
import { Disk } from "./disk.ts";
import { type Client, Facts, type Published } from "./facts.ts";
import { checkDelivered, checkWaiting, excuse } from "./promises.ts";
import { KEY_MS, PUBLISH, PUBLISHERS, ROLES, type Scenario, type Step, TOPICS } from "./steps.ts";
import {
  causeOfLateWrite,
  causeOfStoring,
  isSlow,
  recipientsOf,
  type Switch,
  waitedMs,
} from "./switches.ts";

/** The broker counts a publisher's waits in whole seconds, and the last second overlaps two of them. */
const MOST_WAITED_MS = 200;
/** The key and `ack_commit_interval` are both over after this time. */
const ACK_STORED_MS = 500;
const BURST_MS = 500;
const TURNS_TO_AN_ANSWER = 12;

const configurations = new Map([undefined, 20, KEY_MS, 150].map((ms) => [
  ms,
  loadOptions(
    {
      limits: "max_session_expiry: 1h\nwrite_timeout: 1h",
      channels: "log: {type: append}",
      broker: `session: {store_after: ${ms === undefined ? "none" : `${ms}ms`}}`,
    },
    { directory: "/", port: 1, database: "/model.db" },
  ),
]));

function aclOf(clients: readonly Client[]) {
  const users = clients.map(({ name, deniedFrom }) =>
    `${name}: [writer${deniedFrom ? "" : ", reader"}]`
  );
  return acl(
    `roles:
  writer: [{topic: "#", allow: [write]}, {channel: log, allow: [write]}]
  reader: [{topic: "t/#", allow: [read]}]
users: {${users.join(", ")}}
`,
    configurations.get(undefined),
  );
}

/** A client cannot tell the direct way from a delivery that goes ahead of its commit. */
function noteWays(facts: Facts): Disposable {
  const { take } = DirectWay.prototype;
  DirectWay.prototype.take = function (accepted, callback, token) {
    const message = facts.messages.get(new TextDecoder().decode(accepted.message.payload))!;
    return message.tookDirectWay = take.call(this, accepted, callback, token);
  };
  return { [Symbol.dispose]: () => void (DirectWay.prototype.take = take) };
}

/** `withKey` is false for a broker that never has the key. `covered` is told each switch. */
export async function run(
  scenario: Scenario,
  withKey: boolean,
  covered: (name: Switch) => void = () => {},
) {
  const clients = [...PUBLISHERS, ...scenario.subscribers].map((name) => ({
    name,
    role: ROLES[name],
  }));
  const facts = new Facts(clients, () => broker.now);
  const disk = new Disk(facts);
  using _ways = noteWays(facts);
  await using broker = await InProcessBroker.open("sqlite", {
    configuration: configurations.get(withKey ? KEY_MS : undefined),
    acl: aclOf(clients),
    intercept: (request) => disk.intercept(request),
  });
  const runner = new Runner(broker, facts, disk, withKey, covered);
  await runner.step({ do: "return" });
  for (const step of scenario.steps) await runner.step(step);
  await runner.finish();
}

class Runner {
  #keyMs: number | undefined;
  #atRest = true;
  /** The place among all events at which the broker last started. */
  #bornAt = 0;
  readonly #wereSlow = new Set<Connection>();

  constructor(
    private readonly broker: InProcessBroker,
    private readonly facts: Facts,
    private readonly disk: Disk,
    private readonly withKey: boolean,
    private readonly covered: (name: Switch) => void,
  ) {
    this.#keyMs = withKey ? KEY_MS : undefined;
  }

  get #ways() {
    return this.broker.core.context.counters.storeAfter;
  }

  get #waiting(): Published[] {
    return this.facts.clients
      .flatMap(({ connection }) =>
        connection?.peer.usable ? [...connection.unanswered.values()] : []
      )
      .filter(({ sentFirst }) => sentFirst);
  }

  async step(step: Step): Promise<void> {
    const { facts, facts: { clients }, broker } = this;
    const subscribers = clients.slice(PUBLISHERS.length);
    const actor = step.by !== undefined
      ? clients[step.by % clients.length]
      : step.who === undefined
      ? undefined
      : subscribers[step.who % subscribers.length];
    facts.tell(`${broker.now} ms: ${actor?.name ?? "broker"} ${JSON.stringify(step)}`);
    const ways = this.#ways;
    const [late, stored] = [ways.get("stored_late"), ways.get("stored")];
    const waiting = this.#waiting;
    const isAlone = this.#atRest && step.turns === undefined;
    const lateCause = causeOfLateWrite(step, actor);
    const message = step.do === "publish" && actor!.connection?.peer.usable
      ? actor!.connection.publish(step.topic, step.qos, step.retain, step.expiry)
      : undefined;
    const storingCause = message && causeOfStoring(facts, broker.core, message);
    const waited = message && waitedMs(facts, message.from);
    await this.#act(step, actor!);
    this.#atRest = step.turns === undefined;
    if (this.#atRest) await this.#rest();
    else await broker.turns(step.turns!);

    // Only a step that had the broker to itself is surely the cause of what followed.
    if (isAlone && ways.get("stored_late") > late && lateCause) this.covered(lateCause);
    if (isAlone && ways.get("stored") > stored && storingCause) {
      this.covered(storingCause);
      // A session without the right would send the message the stored way first.
      const isBurst = waiting.some(({ from }) => from === message.from) &&
        !clients.some(({ deniedFrom }) => deniedFrom);
      if (isBurst && storingCause === "full window") message.from.filledWindowAt = broker.now;
    }
    if (isAlone && message?.sentFirst) this.#wentFirst(message, waited!, storingCause);
    if (waiting.some(({ accepted }) => accepted === false)) this.covered("refused late");
    if (facts.faults.length > 0) throw new Error([...facts.story, ...facts.faults].join("\n"));
  }

  #wentFirst(message: Published, waited: number, obstacle: Switch | undefined): void {
    const { facts } = this;
    facts.check(waited <= MOST_WAITED_MS, `${message.mark} waits after ${waited} ms of waiting`);
    facts.check(
      facts.now() - message.from.filledWindowAt >= BURST_MS,
      `${message.mark} is sent first in a burst that has filled a window`,
    );
    facts.check(
      obstacle === undefined || obstacle === "publisher's pace",
      `${message.mark} is sent first despite the ${obstacle}`,
    );
    if (!message.accepted || message.written) return;
    this.covered("direct");
    for (const { connection } of recipientsOf(facts, message)) {
      if (this.#wereSlow.delete(connection!)) this.covered("quick again");
    }
  }

  async #rest(): Promise<void> {
    const { facts, broker } = this;
    await broker.settle();
    for (const client of facts.clients) {
      const { connection } = client;
      if (connection === undefined || connection.peer.closed) continue;
      checkWaiting(facts, connection, this.#keyMs);
      if (isSlow(broker.core, client)) this.#wereSlow.add(connection);
    }
    for (const message of facts.messages.values()) message.readBy ??= broker.now;
  }

  async #act(step: Step, client: Client): Promise<void> {
    const { broker } = this;
    const connection = client?.connection?.peer.usable ? client.connection : undefined;
    switch (step.do) {
      case "hold":
        client.holds = step.holds;
        return step.holds ? undefined : this.#acknowledge(connection, "all");
      case "ack":
        return this.#acknowledge(connection, step.pick);
      case "subscribe":
        return client.connecting
          ? undefined
          : connection?.subscribe(step.topic, step.qos, step.retained);
      case "unsubscribe":
        return client.connecting ? undefined : connection?.unsubscribe(step.topic);
      case "connect":
        return await this.#connect(client, step.clean);
      case "leave":
        client.session?.release((_, how) => how === "connected");
        return step.politely ? connection?.peer.disconnect(undefined) : connection?.peer.cut();
      case "return":
        return await this.#return();
      case "right":
        return this.#setRight(client, step.reads);
      case "reload":
        if (!this.withKey) return;
        this.#keyMs = step.ms;
        return broker.reconfigure(configurations.get(step.ms)!);
      case "fail":
        return void this.disk.failing.add(step.write);
      case "pass":
        if (step.turns !== undefined) return broker.jump(step.ms);
        await this.#rest();
        if (step.ms >= ACK_STORED_MS) this.facts.acksStoredAt = this.facts.nextEvent();
        return await broker.pass(step.ms);
      case "restart":
        return await this.#endLife(false);
      case "crash": {
        const { answers } = this.facts;
        for (let i = 0; step.atAnswer && i < TURNS_TO_AN_ANSWER; i++) {
          if (this.facts.answers === answers) await broker.turns(1);
        }
        return await this.#endLife(true);
      }
    }
  }

  #acknowledge(connection: Connection | undefined, pick: number | "all"): void {
    const open = connection?.unacknowledged ?? [];
    for (const delivery of pick === "all" ? open : open.slice(pick % open.length).slice(0, 1)) {
      const { written, sentFirst, answeredAt, from } = delivery.message;
      if (sentFirst && written && answeredAt === undefined && from.peer.usable) {
        this.covered("acknowledged during the write");
      }
      connection!.acknowledge(delivery);
    }
  }

  async #connect(client: Client, clean: boolean): Promise<void> {
    if (client.connecting !== undefined) return;
    const connection = new Connection(client, this.facts);
    await connection.peer.open(this.broker);
    connection.connect(clean);
  }

  async #return(): Promise<void> {
    const { clients } = this.facts;
    const before = clients.map(({ session }) => session);
    for (const client of clients) {
      if (!client.connection?.peer.usable) await this.#connect(client, false);
    }
    await this.#rest();
    clients.forEach(({ connection, session, role: { qos } }, i) => {
      if (before[i]?.durable && before[i] !== session) this.covered("session expired");
      if (qos === undefined || !connection?.peer.usable) return;
      for (const { message, on } of connection.unacknowledged) {
        if (
          message.sentFirst && message.from.peer.closed && on.order > this.#bornAt &&
          message.order < this.#bornAt
        ) {
          this.covered("resent after a restart");
        }
      }
      if (session!.granted.size > 0) return;
      for (const topic of TOPICS.slice(0, 2 - i % 2)) connection.subscribe(topic, qos, false);
    });
  }

  #setRight(client: Client, reads: boolean): void {
    client.deniedFrom = reads ? undefined : client.deniedFrom ?? this.facts.nextEvent();
    const { session } = client;
    if (!reads && session !== undefined) {
      if (this.#waiting.some((each) => session.owed.has(each))) {
        this.covered("right withdrawn while waiting");
      }
      session.owed.clear();
      for (const delivery of session.deliveries.values()) delivery.mayBeForgotten = true;
    }
    this.broker.replaceAcl(aclOf(this.facts.clients));
  }

  async #endLife(crashes: boolean): Promise<void> {
    const { broker, disk, facts } = this;
    disk.failing.clear();
    const waiting = this.#waiting.filter(({ written }) => !written);
    if (crashes && waiting.length > 0) this.covered("crash while waiting");
    disk.watched = !crashes;
    await (crashes ? broker.crash(0) : broker.restart(0));
    disk.watched = true;
    for (const { mark, answeredAt } of crashes || !this.#atRest ? [] : waiting) {
      facts.check(answeredAt !== undefined, `${mark} has no answer at the stop`);
    }
    excuse(facts, crashes, disk.failed);
    disk.failed.clear();
    this.#bornAt = facts.nextEvent();
  }

  /** Lets everything be delivered. Then nothing is left over, and the direct way is open again. */
  async finish(): Promise<void> {
    const { facts, facts: { clients }, broker, disk } = this;
    await this.#rest();
    disk.failing.clear();
    await this.step({ do: "reload", ms: KEY_MS });
    for (let who = 0; who < clients.length - PUBLISHERS.length; who++) {
      if (clients[PUBLISHERS.length + who].deniedFrom) {
        await this.step({ do: "right", who, reads: true });
      }
      await this.step({ do: "hold", who, holds: false });
    }
    await this.step({ do: "return" });
    await this.step({ do: "pass", ms: 1_100 });
    checkDelivered(facts);

    // Three acknowledgements in time make a session quick again.
    await this.step({ do: "subscribe", who: 0, topic: TOPICS[0], qos: 1, retained: false });
    for (let i = 0; i < 3; i++) await this.step(PUBLISH);
    await this.step({ do: "pass", ms: 3_500 });
    const [commits, direct] = [disk.commits, this.#ways.get("direct")];
    await this.step({ ...PUBLISH, turns: 0 });
    await this.step(PUBLISH);
    await this.step({ do: "pass", ms: 500 });
    if (this.withKey) {
      facts.check(this.#ways.get("direct") === direct + 2, "the direct way is not taken again");
      facts.check(disk.commits === commits, "the direct way has written");
    }
    const { core } = broker;
    facts.check(core.logLength === 0, "the log is not empty");
    facts.check(core.publisher.direct.waiting.bytes === 0, "memory is still counted");
    for (const { name } of clients) {
      facts.check(!core.sessions.get(name)!.openRows?.log.size, `${name} still has rows`);
    }
    await this.step({ do: "pass", ms: 0 });
  }
}
