/** Scenes in which the clients grow, or what they hold. */
import { cheapHash } from "../../tests/auth/cheap_hash.ts";
import type { BrokerProcess } from "../../tests/support/broker_process.ts";
import { left, subscribed } from "../../tests/support/clients.ts";
import { until } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { fill, forEach, kept, receive } from "../support/traffic.ts";
import { cost, costOfEach, type Scene } from "./scene.ts";

function command({ port }: BrokerProcess, vehicles: number): Promise<void> {
  return fill(port, 0, vehicles, (i) => `fleet/${i}/command/go`);
}

const COMMANDS = "commands: {type: append, filter: fleet/+/command/#}";

export const vehicles: Scene = {
  name: "vehicles",
  sizes: [100, 1_000, 10_000],
  shortSizes: [50, 1_000],
  providers: ["sqlite", "memory"],
  config: () => ({ channels: COMMANDS }),
  grow: ({ port }, from, to) =>
    forEach(from, to, async (i) => {
      const client = await kept(port, `vehicle-${i}`);
      await subscribed(client, `fleet/${i}/command/#`);
      await subscribed(client, `$share/depot${i % 50}/orders`);
      await left(client);
    }),
  rows: {
    async "one that returns to its command"(broker, size) {
      await command(broker, size);
      return await cost(broker, size, () =>
        forEach(0, size, async (i) => {
          const client = await kept(broker.port, `vehicle-${i}`);
          await receive(client, 1);
          await left(client);
        }));
    },
    "a clean start with a $share filter": (broker) =>
      costOfEach(broker, 20, async () => {
        const client = await kept(broker.port, "member", true);
        await subscribed(client, "$share/alone/orders");
        await left(client);
      }),
  },
};

const connected: WireClient[] = [];

export const connections: Scene = {
  name: "connections",
  sizes: [100, 1_000, 10_000],
  shortSizes: [50, 800],
  providers: ["sqlite"],
  config: () => ({ channels: COMMANDS }),
  grow: ({ port }, from, to) =>
    forEach(from, to, async (i) => {
      connected[i] = await WireClient.connected(port, { keepAlive: 0 });
      await subscribed(connected[i], `fleet/${i}/command/#`);
      await subscribed(connected[i], "news");
    }),
  rows: {
    "one more": (broker) =>
      costOfEach(broker, 50, async () => left(await WireClient.connected(broker.port))),
    "a live command to one": (broker, size) =>
      cost(broker, size, async () => {
        await command(broker, size);
        await forEach(0, size, (i) => receive(connected[i], 1));
      }),
    "a delivery of a fan-out to all": (broker, size) =>
      cost(broker, size, async () => {
        await fill(broker.port, 0, 1, () => "news");
        await forEach(0, size, (i) => receive(connected[i], 1));
      }),
  },
  end() {
    for (const client of connected.splice(0)) client.close();
  },
};

export const filters: Scene = {
  name: "filters",
  sizes: [100, 1_000, 10_000],
  shortSizes: [100, 10_000],
  providers: ["sqlite", "memory"],
  config: () => ({ channels: "line: {type: latest}" }),
  async grow({ port }, from, to) {
    const client = await kept(port, "many");
    const subscriptions = Array.from(
      { length: to - from },
      (_, i) => ({ filter: `line/${from + i}/x`, qos: 1, retainHandling: 2 }),
    );
    await client.subscribe({ subscriptions });
    await client.expectSuback(1, subscriptions.map(() => 1));
    await left(client);
  },
  rows: {
    async "one more SUBSCRIBE and UNSUBSCRIBE"(broker) {
      const client = await kept(broker.port, "many");
      const each = await costOfEach(broker, 50, async (i) => {
        await subscribed(client, `line/more/${i}`);
        await client.unsubscribe({ filters: [`line/more/${i}`] });
        await client.expectUnsuback(1, [0]);
      });
      await left(client);
      return each;
    },
  },
};

function writeUsers(directory: string, count: number): void {
  const names = Array.from({ length: count }, (_, i) => `vehicle-${i}`);
  const hash = cheapHash("secret");
  const write = (file: string, text: string) =>
    Deno.writeTextFileSync(`${directory}/${file}`, text, { mode: 0o600 });
  write("passwd", names.map((name) => `${name}:${hash}\n`).join(""));
  write(
    "acl.yaml",
    "roles:\n  vehicle:\n    - {channel: commands, filter: fleet/%u/command/#, allow: [read]}\nusers:\n" +
      names.map((name) => `  ${name}: [vehicle]\n`).join(""),
  );
}

export const users: Scene = {
  name: "users",
  sizes: [100, 1_000, 10_000],
  shortSizes: [200, 4_000],
  providers: ["memory"],
  config({ directory }) {
    writeUsers(directory, 1);
    const mqtt = `password_file: ${directory}/passwd\nacl_file: ${directory}/acl.yaml`;
    return { mqtt, channels: COMMANDS, logLevel: "info" };
  },
  grow: ({ directory }, _, to) => Promise.resolve(writeUsers(directory, to)),
  rows: {
    "a user, at a SIGHUP": (broker, size) =>
      cost(broker, size, async () => {
        const from = broker.lines.length;
        broker.signal("SIGHUP");
        await until(
          "the reload",
          () => broker.lines.slice(from).some((line) => line.includes('"reloaded')),
        );
      }),
  },
};
