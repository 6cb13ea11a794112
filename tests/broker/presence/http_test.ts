import assert from "node:assert/strict";
import { Receiver } from "../../bridge/receiver.ts";
import { askAt } from "../../http/gateway.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { EVENTS, STATES } from "./watcher.ts";

Deno.test("a webhook gets events and states through a kill, and HTTP callers can only read them", async () => {
  await using receiver = new Receiver();
  const http = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      broker: `presence: true\nhttp: {listen: {tcp: {address: "127.0.0.1:${http}"}}}`,
    }) + `bridges: ${JSON.stringify({ hook: receiver.webhook(["$SYS/#"]) })}\n`
  );
  const bodies = (topic: string) =>
    receiver.accepted.filter((record) => record.topic === topic)
      .map(({ payload }) => JSON.parse(payload));
  using _pump = await WireClient.connected(broker.port, { clientId: "pump" });
  await until("the state at the receiver", () => bodies(`${STATES}pump`).length > 0);
  assert.equal(bodies(`${EVENTS}pump/connected`)[0].clientid, "pump");

  const target = `/v1/topics/${STATES}pump`;
  for (const body of ["", "forged"]) {
    assert.equal((await askAt(http, "POST", `${target}?retain=true`, { body })).status, 403);
  }
  assert.equal(JSON.parse((await askAt(http, "GET", target, {})).body).status, "online");

  await broker.kill();
  await broker.startAgain();
  await until("the end at the receiver", () => bodies(`${STATES}pump`).at(-1).status === "offline");
  assert.equal(bodies(`${EVENTS}pump/disconnected`)[0].reason, "internal_error");
});
