/** Brokers with bridges as real processes, and clients that publish and listen at them. */
import type { BridgeReport } from "../../src/bridge/report.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { published, publishedTwice, subscribed } from "../support/clients.ts";
import { configuration, type Files, SECRET, write } from "../support/guarded.ts";
import { ask, basic } from "../support/http.ts";
import type { PublishOptions } from "../support/mqtt_bytes.ts";
import { ProcessRig } from "../support/process_rig.ts";
import { until } from "../support/wait.ts";
import { type Received, WireClient } from "../support/wire.ts";

export const CHANNELS = "log: {type: append}\nstate: {type: latest}\norders: {type: append}";

const OPERATOR = basic("operator", SECRET);

export interface Plan extends BrokerOptions, Files {
  /** Enables the actions of the operations listener, which then needs a login. */
  readonly actions?: boolean;
  /** The operator's scopes, as in a password file. */
  readonly scopes?: string;
  /** Takes the place of the executable. */
  readonly command?: readonly string[];
  readonly bridges?: Readonly<Record<string, object>>;
  /** Further top-level keys of the configuration. */
  readonly more?: string;
}

interface Reachable {
  readonly port: number;
}

/** A rule; without `topic`, topics stay as they are. */
export function rule(direction: string, filter: string, more: object = {}) {
  const topic = direction === "both" ? undefined : filter.replace("#", "$#");
  return { direction, filter, topic, ...more };
}

/** A bridge that tries again quickly. */
export function to({ port }: Reachable, topics: readonly object[], more: object = {}) {
  const waits = { retry_min: "20ms", retry_max: "200ms" };
  return { peer: `tcp://127.0.0.1:${port}`, client_id: "gateway", ...waits, topics, ...more };
}

export class BridgeSite extends ProcessRig {
  readonly operations = this.operationsPort;

  static async start(plan: Plan = {}, place = temporaryPlace()): Promise<BridgeSite> {
    const site = new BridgeSite();
    const command = plan.command && (() => plan.command!);
    site.broker = await BrokerProcess.start(text(plan, site.operations), place, command);
    return site;
  }

  /** SIGKILL and a new start, with another plan if one is given. */
  async crash(plan?: Plan): Promise<void> {
    await this.broker.restart("kill", { text: plan && text(plan, this.operations) });
  }

  /** Writes another plan, sends SIGHUP and waits for the end of the reload. */
  async reload(plan: Plan): Promise<void> {
    this.broker.configure(text(plan, this.operations));
    await this.broker.reload();
  }

  /** Runs an action of the operations listener, and returns the status of the answer. */
  async act(name: string, body: object): Promise<number> {
    const answer = await this.askOperations(`/v1/actions/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...OPERATOR },
      body: JSON.stringify(body),
    });
    return answer.status;
  }

  /** Deletes the stored data of the topics that match `filter`, as an operator does. */
  async erase(filter: string): Promise<void> {
    const path = `/v1/operations/data?topic=${encodeURIComponent(filter)}`;
    const where = { hostname: "127.0.0.1", port: this.operations };
    const { status, body } = await ask(where, path, OPERATOR, "DELETE");
    if (status !== 200) throw new Error(`the deletion got ${status}: ${body}`);
  }

  async get(path: string): Promise<string> {
    return (await ask({ hostname: "127.0.0.1", port: this.operations }, path, OPERATOR)).body;
  }

  /** The report of a bridge, once it is as `wanted`. */
  async bridge(
    wanted = (report: BridgeReport): unknown => report.state === "connected",
    name = "up",
  ): Promise<BridgeReport> {
    let last: BridgeReport | undefined;
    const look = async () => {
      const all: BridgeReport[] = JSON.parse(await this.get("/v1/operations/bridges")).bridges;
      last = all.find((each) => each.name === name)!;
      return Boolean(wanted(last)) && last;
    };
    return await until(`${wanted}`, look, undefined, 40).catch((cause) => {
      throw new Error([JSON.stringify(last), ...this.broker.lines.slice(-8)].join("\n"), { cause });
    });
  }

  /** How many lines of the log match, once one does. */
  async said(pattern: RegExp): Promise<number> {
    await this.broker.line(pattern);
    return this.broker.lines.filter((line) => pattern.test(line)).length;
  }
}

function text(plan: Plan, port: number): (place: Place) => string {
  return (place) => {
    const scopes = `:${plan.scopes ?? "all"}`;
    const operators = `${place.directory}/operators`;
    Deno.writeTextFileSync(operators, `operator:${cheapHash(SECRET)}${scopes}\n`, { mode: 0o600 });
    const isGuarded = plan.actions || plan.users !== undefined || plan.acl !== undefined;
    const login = isGuarded ? `, password_file: ${operators}` : "";
    const actions = `${login}${plan.actions ? ", actions: true" : ""}`;
    const operations = `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}${actions}}`;
    const broker = `${operations}\n${plan.broker ?? ""}`;
    write(place, plan);
    const options = {
      provider: "sqlite" as const,
      channels: CHANNELS,
      ...plan,
      broker,
      mqtt: undefined,
    };
    return configuration(place, plan, options) +
      `bridges: ${JSON.stringify(plan.bridges ?? {})}\n${plan.more ?? ""}`;
  };
}

/** Publishes one after the other, at QoS 1 unless a message says otherwise; text is `topic=payload`. */
export async function publish(
  { port }: Reachable,
  ...messages: readonly (string | PublishOptions)[]
): Promise<void> {
  using client = await WireClient.connected(port, { clientId: crypto.randomUUID() });
  for (const each of messages) {
    const message: PublishOptions = typeof each !== "string"
      ? each
      : { topic: each.split("=")[0], payload: each.split("=")[1] };
    await (message.qos === 2 ? publishedTwice : published)(client, message.topic, "", message);
  }
  await client.disconnect();
}

export function numbered(count: number, line: (n: number) => string): string[] {
  return Array.from({ length: count }, (_, n) => line(n));
}

export function lineOf(
  { topic, payload }: { topic: string; payload: Uint8Array | string },
): string {
  return `${topic}=${typeof payload === "string" ? payload : new TextDecoder().decode(payload)}`;
}

/** A subscriber at QoS 2 that sees the RETAIN flag as published. */
export class Ear implements Disposable {
  readonly heard: Received<"publish">[] = [];

  private constructor(readonly client: WireClient) {}

  static async at({ port }: Reachable, filter = "#", qos = 2): Promise<Ear> {
    const client = await WireClient.connected(port, { clientId: crypto.randomUUID() });
    await subscribed(client, filter, qos, { retainAsPublished: true });
    return new Ear(client);
  }

  /** Reads until each of `lines` has come; returns all that was heard, as `topic=payload`. */
  async upTo(lines: Iterable<string>): Promise<string[]> {
    const missing = new Set(lines).difference(new Set(this.heard.map(lineOf)));
    while (missing.size > 0) {
      const packet = await this.next().catch((cause) => {
        throw new Error(`${missing.size} did not come, such as ${[...missing][0]}`, { cause });
      });
      missing.delete(lineOf(packet));
    }
    return this.heard.map(lineOf);
  }

  async next(): Promise<Received<"publish">> {
    for (const { client } = this;;) {
      const packet = await client.next();
      if (packet.type === "pubrel") await client.pubcomp(packet.packetId);
      if (packet.type !== "publish") continue;
      if (packet.qos > 0) await client[packet.qos === 1 ? "puback" : "pubrec"](packet.packetId);
      this.heard.push(packet);
      return packet;
    }
  }

  [Symbol.dispose](): void {
    this.client.close();
  }
}
