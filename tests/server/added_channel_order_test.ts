/** A topic keeps its order when a reload or a restart gives it to a channel. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../src/storage/contract.ts";
import { left, nothingBeforeMarker, published, subscribed, takenAll } from "../support/clients.ts";
import { text } from "../support/house.ts";
import { InProcessServer, type Sent } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const VALVE = "garden/valve/set";
const GROUP = "$share/g/garden/#";
/** More than a window, and more than a source sends in one turn. */
const OLD = Array.from({ length: 150 }, (_, i) => `old ${i}`);
const KINDS = ["type: append", "type: append, start: tail", "type: latest"];
const ELSEWHERE = "other: {type: append}";

function connect(
  server: InProcessServer,
  clientId: string,
  sessionExpiry = 600,
): Promise<WireClient> {
  const properties = { sessionExpiry, receiveMaximum: 10 };
  return WireClient.connected(server.port, { clientId, cleanStart: false, properties });
}

async function away(server: InProcessServer, clientId: string, filter: string, qos = 1) {
  const client = await connect(server, clientId);
  await subscribed(client, filter, qos);
  await left(client);
}

async function publish(
  server: InProcessServer,
  words: readonly string[],
  more = {},
): Promise<void> {
  await server.publish(...words.map((word): Sent => [VALVE, word, more]));
}

async function change(server: InProcessServer, way: string, channels: string): Promise<void> {
  if (way === "reload") return assert.ok(await server.reload({ channels }));
  server.configure({ channels });
  await server.restart();
}

/** Asserts that the client gets exactly these, and that the channel goes on. */
async function gets(server: InProcessServer, client: WireClient, words: readonly string[]) {
  assert.deepEqual((await takenAll(client, words.length)).map(text), words);
  using writer = await WireClient.connected(server.port);
  await nothingBeforeMarker(client, writer, VALVE);
}

for (const kind of KINDS) {
  for (const way of ["reload", "restart", "reload and a later restart"]) {
    Deno.test(`D11.47 absent readers get their queue before a channel that a ${way} adds (${kind})`, async () => {
      await using server = await InProcessServer.start({ channels: ELSEWHERE });
      await away(server, "valve", VALVE);
      await away(server, "member", GROUP);
      await publish(server, OLD);
      await change(server, way.split(" ")[0], `${ELSEWHERE}\naudit: {${kind}, filter: garden/#}`);
      await publish(server, ["close"]);
      if (way.includes("later")) await server.restart();
      using member = await connect(server, "member");
      assert.deepEqual((await takenAll(member, OLD.length + 1)).map(text), [...OLD, "close"]);
      using valve = await connect(server, "valve");
      await gets(server, valve, [...OLD, "close"]);
    });
  }

  Deno.test(`D11.47 a widened channel follows the queue (${kind})`, async () => {
    await using server = await InProcessServer.start({
      channels: `audit: {${kind}, filter: garden/pump/#}`,
    });
    await away(server, "valve", "garden/#");
    await publish(server, OLD);
    await change(server, "restart", `audit: {${kind}, filter: garden/#}`);
    await publish(server, ["close"]);
    using valve = await connect(server, "valve");
    await gets(server, valve, [...OLD, "close"]);
  });

  for (const filter of [VALVE, GROUP]) {
    Deno.test(`D11.47 a slow clean session on ${filter} gets its queue first (${kind})`, async () => {
      await using server = await InProcessServer.start({ channels: ELSEWHERE });
      using valve = await connect(server, "valve", 0);
      await subscribed(valve, filter);
      await publish(server, OLD);
      await change(server, "reload", `${ELSEWHERE}\naudit: {${kind}, filter: garden/#}`);
      // At QoS 0 it needs no room in the window. The second publish is answered after it is stored.
      using writer = await WireClient.connected(server.port);
      await published(writer, VALVE, "close", { qos: 0 });
      await published(writer, "other/topic", "stored");
      await gets(server, valve, [...OLD, "close"]);
    });
  }

  for (const way of ["reload", "restart"]) {
    const wide = "all: {type: append, filter: garden/#}";
    const both = `${wide}\nvalves: {${kind}, filter: garden/valve/#}`;

    Deno.test(`D11.47 a more specific channel follows the records of the old one (${kind}, ${way})`, async () => {
      await using server = await InProcessServer.start({ channels: wide });
      await away(server, "valve", VALVE);
      await away(server, "member", GROUP);
      await publish(server, OLD);
      await change(server, way, both);
      await publish(server, ["close"]);
      using member = await connect(server, "member");
      assert.deepEqual((await takenAll(member, OLD.length + 1)).map(text), [...OLD, "close"]);
      using valve = await connect(server, "valve");
      await gets(server, valve, [...OLD, "close"]);
    });

    Deno.test(`D11.47 a message in a more specific channel ends the old one's value (${kind}, ${way})`, async () => {
      const state = "all: {type: latest, filter: garden/#}";
      await using server = await InProcessServer.start({ channels: state });
      await away(server, "valve", VALVE);
      await publish(server, ["open"]);
      await change(server, way, both.replace(wide, state));
      await publish(server, ["close"]);
      await server.restart();
      using valve = await connect(server, "valve");
      await gets(server, valve, ["close"]);
    });
  }
}

Deno.test("a channel does not wait for a less specific one that has none of its topics", async () => {
  const channels =
    "all: {type: append, filter: garden/#}\nvalves: {type: append, filter: garden/valve/#}";
  await using server = await InProcessServer.start({ channels });
  await away(server, "valve", "garden/#");
  for (let round = 0; round < 4; round++) {
    await server.publish(...OLD.map((word): Sent => ["garden/rain", word]));
  }
  await publish(server, ["close"]);
  await server.restart();
  using valve = await connect(server, "valve");
  const words = (await takenAll(valve, 4 * OLD.length + 1)).map(text);
  assert.notEqual(words.at(-1), "close");
});

for (const way of ["reload", "restart"]) {
  Deno.test(`D11.47 a retained message that a ${way} moves does not follow a newer one`, async () => {
    await using server = await InProcessServer.start({ channels: ELSEWHERE });
    await away(server, "valve", VALVE);
    await publish(server, ["open"], { retain: true });
    await server.time.pass(1);
    await publish(server, ["close"]);
    await change(server, way, `${ELSEWHERE}\nstate: {type: latest, filter: garden/#}`);
    using valve = await connect(server, "valve");
    assert.deepEqual((await takenAll(valve, 2)).map(text), ["open", "close"]);
    // A change of another topic is sent only after the stored values.
    await subscribed(valve, "garden/rain", 1, { retainHandling: 2 });
    using writer = await WireClient.connected(server.port);
    await nothingBeforeMarker(valve, writer, "garden/rain");
  });
}

Deno.test("D11.47 a retained message that a restart moves into a channel does not follow a newer one in flight", async () => {
  await using server = await InProcessServer.start({ channels: ELSEWHERE });
  {
    using valve = await connect(server, "valve");
    await subscribed(valve, VALVE);
    await publish(server, ["open"], { retain: true });
    await server.time.pass(1_000);
    await publish(server, ["close"]);
    assert.deepEqual([await valve.next(), await valve.next()].map(text), ["open", "close"]);
    await left(valve);
  }
  await change(server, "restart", `${ELSEWHERE}\naudit: {type: latest, filter: garden/#}`);
  using valve = await connect(server, "valve");
  await gets(server, valve, ["open", "close"]);
});

Deno.test("D11.47 a channel that cannot read the older values of its topics raises a problem", async () => {
  const state = "state: {type: latest, filter: garden/#}";
  await using server = await InProcessServer.start({ channels: state });
  await publish(server, ["open"]);
  server.broker.routes.channel("state").store.scan = () => ({
    next: () => Promise.reject(new StorageFailure("failed", "the connection was reset")),
  });
  await change(server, "reload", `${state}\nvalves: {type: latest, filter: garden/valve/#}`);
  assert.match((await server.problems("outdated_values")).join(), /Channel valves .* in state/);
  await server.restart();
  assert.deepEqual(await server.problems("outdated_values"), []);
});
