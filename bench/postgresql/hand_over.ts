/** Measures a planned hand-over from SIGTERM to the standby's first CONNACK. */
import assert from "node:assert/strict";
import { cutOff } from "../../tests/crash/publisher.ts";
import { Cable } from "../../tests/interop/postgresql/support/cable.ts";
import { member, serving } from "../../tests/interop/postgresql/support/plant.ts";
import { type PostgresServer, urlOf } from "../../tests/interop/postgresql/support/server.ts";
import { subscribed, taken } from "../../tests/support/clients.ts";
import { encodePublish, join } from "../../tests/support/mqtt_bytes.ts";
import { until } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { median, whole } from "../support/measure.ts";

const ROUND_TRIP_MS = 5;
const MESSAGES_EACH = 10;
const AT_ONCE = 100;
const PAYLOAD = "x".repeat(100);
const SPARES = "SELECT FROM pg_stat_activity WHERE query = 'SELECT 1' AND usename = 'saguin'";

function device(port: number, number: number): Promise<WireClient> {
  const properties = { sessionExpiry: 3_600 };
  return WireClient.connected(port, {
    clientId: `device-${number}`,
    cleanStart: false,
    properties,
  });
}

/** Makes durable sessions whose clients are away, and gives each session its waiting messages. */
async function fill(port: number, sessions: number): Promise<void> {
  using office = await WireClient.connected(port, { clientId: "office" });
  for (let first = 0; first < sessions; first += AT_ONCE) {
    await Promise.all(Array.from({ length: AT_ONCE }, async (_, i) => {
      using client = await device(port, first + i);
      await subscribed(client, `fleet/${first + i}/cmd/#`);
      await client.disconnect();
    }));
    const packets = Array.from({ length: AT_ONCE * MESSAGES_EACH }, (_, i) => {
      const topic = `fleet/${first + i % AT_ONCE}/cmd/go`;
      return encodePublish({ topic, payload: PAYLOAD, qos: 1, packetId: i + 1 });
    });
    await office.send(join(...packets));
    for (let i = 1; i <= packets.length; i++) await office.expectPuback(i);
  }
}

export async function handOver(server: PostgresServer, sessions: number, rounds: number) {
  using cable = new Cable(server);
  const parts = {
    url: urlOf(cable),
    providerKeys: `schema: ${server.schema()}`,
    limits: "max_connect_rate: none",
    logLevel: "warn",
  } as const;
  await using one = await member(parts);
  await serving(one);
  await fill(one.port, sessions);
  cable.delayMs = ROUND_TRIP_MS;
  await using two = await member(parts);
  const [stops, totals]: number[][] = [[], []];
  for (
    let [owner, standby] = [one, two];
    totals.length < rounds;
    [owner, standby] = [standby, owner]
  ) {
    if (!standby.running) await standby.startAgain();
    await until(
      "the standby to be ready",
      async () => (await server.sql("public", SPARES)).length >= 2,
    );
    const began = performance.now();
    const stopped = owner.stop().finally(() => stops.push(performance.now() - began));
    using client = await until(
      "a CONNACK",
      () =>
        device(standby.port, totals.length).catch((error) =>
          assert.ok(cutOff(error), error) as undefined
        ),
      60_000,
      10,
    );
    totals.push(performance.now() - began);
    await taken(client, `fleet/${totals.length - 1}/cmd/go`, PAYLOAD);
    assert.equal((await stopped).code, 0);
  }
  return [
    [
      `${whole(sessions)} sessions, ${
        whole(sessions * MESSAGES_EACH)
      } messages, ${ROUND_TRIP_MS} ms away`,
      "",
    ],
    ["SIGTERM to the owner's end", whole(median(stops))],
    ["SIGTERM to the first CONNACK", whole(median(totals))],
    ["the same, longest", whole(Math.max(...totals))],
    ["target", "under 3,000"],
  ];
}
