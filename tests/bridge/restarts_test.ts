/** What a bridge must not repeat after a restart or a restore of either side. */
import assert from "node:assert/strict";
import { Relays } from "../../src/broker/peers/relays.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { backUp, EMPTY_DISK, healed, restore, retained, storedAt } from "./disks.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, numbered, publish, rule, to } from "./sites.ts";

Deno.test("D18.20 the backlog of a restored gateway revives no deleted value at the centre", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  link.open = false;
  const rules = [
    rule("out", "state/#"),
    rule("out", "kept/#", { topic: "kept/north/$#" }),
    rule("out", "plain/#", { topic: "state/north/$#" }),
  ];
  await using gateway = await BridgeSite.start({ bridges: { up: to(link, rules) } });
  const each = (
    line: string,
  ) => [`state/${line}`, ...["kept", "plain"].map((root) => retained(`${root}/${line}`))];
  await publish(gateway, ...each("badge=valid"), ...each("other=valid"));
  const backup = await backUp(gateway);
  link.open = true;
  await healed(gateway);
  await publish(gateway, ...each("badge="));
  await healed(gateway);
  // Until it restarts, the centre recognises the old values by their message ids.
  await centre.crash();
  await restore(gateway, backup);
  await healed(gateway);
  assert.deepEqual([...await storedAt(centre, "state"), ...await storedAt(centre, "kept")].sort(), [
    "kept/north/other=valid",
    "state/north/other=valid",
    "state/other=valid",
  ]);
});

Deno.test("D18.20 a wiped centre gets its own values back, although its first CONNACK was lost", async () => {
  await using centre = await BridgeSite.start();
  await publish(centre, "state/older=than the rule");
  using link = new BadLink(centre);
  await using gateway = await BridgeSite.start({
    bridges: { up: to(link, [rule("both", "state/#")]) },
  });
  await healed(gateway);
  link.open = false;
  await restore(centre, EMPTY_DISK);
  // This client creates the session, so the bridge cannot see that the centre has lost it.
  using client = await WireClient.connected(centre.port, {
    clientId: "gateway",
    cleanStart: false,
    properties: { sessionExpiry: 3_600 },
  });
  await client.disconnect();
  await gateway.bridge(({ connected }) => !connected);
  link.open = true;
  await healed(gateway);
  assert.deepEqual(await storedAt(centre, "state"), ["state/older=than the rule"]);
});

Deno.test("a restarted centre stores a resent record once", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  const rules = [rule("out", "log/#"), rule("out", "orders/#")];
  await using gateway = await BridgeSite.start({ actions: true, bridges: { up: to(link, rules) } });
  const records = ["log", "orders"].map((root) => numbered(300, (n) => `${root}/${n % 3}=${n}`));
  await publish(gateway, ...records.flat());
  await healed(gateway);
  await centre.crash();
  assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
  await gateway.bridge(({ sent, lag_records }) => sent >= 1_200 && lag_records === 0);
  assert.deepEqual((await storedAt(centre, "log")).sort(), records[0].sort());
  assert.deepEqual((await storedAt(centre, "orders")).sort(), records[1].sort());
});

Deno.test("a log that cannot be read for duplicate detection does not prevent a start", async () => {
  const damaged = {
    floor: () => 1,
    next: () => 2,
    bytes: () => 100,
    readFrom: () => Promise.reject(new StorageFailure("failed", "a damaged page")),
  };
  const warnings: string[] = [];
  const log = { warn: (msg: string, { error }) => warnings.push(`${msg}: ${error}`) };
  const relays = new Relays(
    { brokerId: "centre", mqtt: { listeners: [] }, bridges: [] } as never,
    undefined!,
  );
  await relays.restore([damaged as never], log as never);
  assert.match(warnings.join(), /^a bridge cannot check for repeated messages: .*a damaged page$/);
});

Deno.test("D18.11 a restart and a reload do not refill the budget for parked topics", async () => {
  using peer = new ScriptedPeer();
  const large = "x".repeat(3_000);
  peer.onPublish = ({ payload }) => payload.length === large.length ? 0x87 : 0;
  const plan = (keys: object = {}) => ({
    actions: true,
    bridges: { up: to(peer, [rule("out", "log/#")], { parked_retry_bytes: "4KiB", ...keys }) },
  });
  await using site = await BridgeSite.start(plan());
  await publish(site, `log/a=${large}`, `log/a=${large}`, "log/a=small");
  const waitsForHours = () =>
    site.bridge(({ connected, parked }) => connected && parked[0]?.next_try_seconds > 3_600);
  await waitsForHours();
  const tries = peer.all("publish").length;
  await site.broker.stop();
  await site.broker.startAgain();
  await waitsForHours();
  await site.reload(plan({ keep_alive: "45s" }));
  await peer.got("connect", 3);
  await waitsForHours();
  assert.equal(peer.all("publish").length, tries);

  // The record after a skipped one does not wait for the budget.
  for (let skips = 0; skips < 2; skips++) {
    const skip = () => site.act("skip-parked", { bridge: "up", topic: "log/a" });
    await until("a skip between two tries", async () => await skip() === 200);
  }
  await peer.upTo(["log/a=small"]);
});
