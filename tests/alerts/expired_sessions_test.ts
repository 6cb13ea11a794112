/** The problem `subscriber_loss` for a session that `max_session_expiry` ends. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../src/storage/contract.ts";
import { left, subscribed } from "../support/clients.ts";
import { DAY, InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { connect } from "../wire/delivery/passed_sessions.ts";

const OLD = { level: 4 };
const asking = (days: number) => ({ properties: { sessionExpiry: days * 86_400 } });

const start = (limit = "2d") =>
  InProcessServer.start({
    channels: "log: {type: append}",
    limits: `max_session_expiry: ${limit}`,
  });

async function leave(server: InProcessServer, id: string, options, filter: string, qos = 1) {
  const { client } = await connect(server, id, options);
  await subscribed(client, filter, qos);
  await left(client);
}

const told = ({ broker }: InProcessServer) =>
  [...broker.context.subscriberLosses.problems()].map(({ namingText }) => namingText).join();

const ENDINGS = {
  "while running": (server) => server.time.leap(3 * DAY),
  "after a restart": (server) => server.restart().then(() => server.time.leap(3 * DAY)),
  "at a start": (server) => server.restart(3 * DAY),
};

for (const [when, end] of Object.entries(ENDINGS)) {
  Deno.test(`what waits for a session that the broker's limit ends is a loss (${when})`, async () => {
    await using server = await start();
    await leave(server, "old", OLD, "valve/a");
    await leave(server, "capped", asking(90), "valve/a");
    await leave(server, "reader", OLD, "log/a");
    for (const id of ["one", "two"]) await leave(server, id, OLD, "$share/g/valve/a");
    // None of these loses anything to the broker's limit.
    await leave(server, "chose", asking(1), "valve/a");
    await leave(server, "chose the limit", asking(2), "valve/a");
    await leave(server, "quiet", OLD, "log/quiet");
    await leave(server, "QoS 0", OLD, "log/a", 0);
    await leave(server, "late", OLD, "+/brief");
    const brief = { properties: { messageExpiry: 60 } };
    await server.publish(
      ...["valve/a", "valve/a", "log/a", "log/b"].map((topic) => [topic, "1"]),
      ...["valve/brief", "log/brief"].map((topic) => [topic, "1", brief]),
    );
    await end(server);
    await until("the loss", () => /least 7 messages to an expired session/.test(told(server)));
    await server.stop();
    assert.match(told(server), /least 7 messages/);
    assert.deepEqual(told(server).match(/"[^"]+"/g).sort(), [
      '"$share/g/valve/a"',
      '"capped"',
      '"old"',
      '"reader"',
    ]);
  });
}

Deno.test("a delivery that was never acknowledged is lost, and a group with another member loses nothing", async () => {
  await using server = await start();
  await leave(server, "member", OLD, "$share/g/valve/a");
  {
    using silent = await connect(server, "silent", OLD);
    await subscribed(silent.client, "valve/a");
    await server.publish(["valve/a", "1"]);
    await silent.client.expect("publish");
  }
  await until("its absence", () => server.broker.sessions.get("silent").link === undefined);
  await server.time.leap(DAY);
  using other = await connect(server, "other", OLD);
  await subscribed(other.client, "$share/g/valve/a");
  await server.time.leap(DAY);
  await until("the expiry", () => server.broker.sessions.size === 1);
  assert.match(told(server), /least 1 message to an expired session .* for "silent"$/);
});

Deno.test("an expiry is the broker's also after its limit was raised or lowered", async () => {
  for (const [options, from, to] of [[OLD, "2d", "5d"], [asking(4), "5d", "2d"]]) {
    await using server = await start(from);
    await leave(server, "valve", options, "valve/a");
    await server.publish(["valve/a", "1"]);
    server.configure({ limits: `max_session_expiry: ${to}` });
    await server.restart(3 * DAY);
    assert.match(told(server), /least 1 message/);
  }
});

for (const [when, read] of [["while running", "readMatching"], ["after a restart", "position"]]) {
  Deno.test(`a backlog that cannot be counted is a loss all the same (${when})`, async () => {
    await using server = await start();
    await leave(server, "reader", OLD, "log/a");
    await server.publish(["log/a", "1"]);
    if (when === "after a restart") await server.restart();
    server.broker.routes.channel("log").store[read] = () =>
      Promise.reject(new StorageFailure("failed", "the connection was reset"));
    await server.time.leap(3 * DAY);
    await until("the loss", () => /least 1 message to an expired session/.test(told(server)));
  });
}
