/** A gateway with two addresses, whose first centre has a read-only disk. */
import assert from "node:assert/strict";
import { PeerAddresses } from "../../../src/bridge/addresses.ts";
import { BridgeSite, CHANNELS, rule, to } from "../../bridge/sites.ts";
import { published, subscribed, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { WireClient } from "../../support/wire.ts";
import { WornCard } from "../../support/worn_card.ts";

Deno.test("a gateway leaves a read-only centre, and its spare gets every reading", async () => {
  using card = new WornCard();
  const centre = { channels: CHANNELS } as const;
  await using first = await BridgeSite.start({ ...centre, command: card.command });
  await using spare = await BridgeSite.start(centre);
  const peer = [first, spare].map(({ port }) => `tcp://127.0.0.1:${port}`);
  const bridges = { up: to(first, [rule("out", "log/#")], { peer }) };
  await using gateway = await BridgeSite.start({ channels: CHANNELS, bridges });
  await gateway.bridge();
  card.turn("read-only");
  await gateway.crash();
  using meter = await WireClient.connected(gateway.port);
  const readings = ["1", "2", "3"];
  for (const reading of readings) await published(meter, "log/a", reading);
  using reader = await WireClient.connected(spare.port);
  await subscribed(reader, "log/#");
  assert.deepEqual((await takenAll(reader, 3)).map(text), readings);
  await gateway.said(/the peer cannot write to its disk/);
});

Deno.test("a gateway that finds no spare looks ever more rarely, and one without a spare stays", () => {
  const leaves = (...names: string[]) => {
    const addresses = new PeerAddresses(names.map((text) => ({ text })));
    return [...Array(1_100).keys()].filter((second) => addresses.leavesReadOnly(second * 1_000));
  };
  assert.deepEqual(leaves("one", "two"), [0, 15, 45, 105, 225, 465, 765, 1_065]);
  assert.deepEqual(leaves("one"), []);
});

Deno.test("a gateway stays with its centre through a passing error, and while its spare is down", async () => {
  using card = new WornCard();
  await using first = await BridgeSite.start({ command: card.command });
  await using spare = await BridgeSite.start();
  const peer = [first, spare].map(({ port }) => `tcp://127.0.0.1:${port}`);
  const bridges = { up: to(first, [rule("out", "log/#")], { peer }) };
  await using gateway = await BridgeSite.start({ bridges, logLevel: "debug" });
  await gateway.bridge();
  using meter = await WireClient.connected(gateway.port);
  using reader = await WireClient.connected(first.port);
  await subscribed(reader, "log/#");
  for (const [reading, line] of [["1", "of a bridge rule;"], ["2", "finds no spare"]]) {
    const repair = card.turn("read-only");
    await published(meter, "log/a", reading);
    await gateway.said(new RegExp(`${line}|link down`));
    repair();
    assert.deepEqual(gateway.broker.lines.filter((each) => each.includes("link down")), []);
    assert.deepEqual((await takenAll(reader, 1)).map(text), [reading]);
    if (reading === "1") await spare.broker.stop();
  }
});
