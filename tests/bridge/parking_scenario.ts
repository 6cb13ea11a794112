/** Parks topics of every kind of source at a gateway, whatever its storage provider is. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { ScriptedPeer } from "./peers.ts";
import { BridgeSite, lineOf, numbered, type Plan, publish, rule, to } from "./sites.ts";

/** Parks five topics and restarts the gateway. Two topics are then skipped, and three go on. */
export async function parkSkipAndRetry(storage: Plan): Promise<void> {
  using peer = new ScriptedPeer();
  let refusing = true;
  const accepted = new Set<string>();
  peer.onPublish = (packet) => {
    if (refusing && !packet.topic.endsWith("/yes")) return 0x87;
    accepted.add(lineOf(packet));
    return 0;
  };
  const bridges = { up: to(peer, [rule("out", "#")], { receive_maximum: 8 }) };
  await using site = await BridgeSite.start({ ...storage, actions: true, bridges });
  const lines = (level: string) =>
    ["log", "plain"].flatMap((root) => numbered(12, (n) => `${root}/${level}=${n}`));
  await publish(site, ...lines("skipped"), ...lines("retried"), "state/retried=0", ...lines("yes"));
  const allParked = () =>
    site.bridge(({ parked_topics, parked_records }) =>
      parked_topics === 5 && parked_records === 49
    );
  await allParked();
  // The broker collects its metrics once a minute, so each process is asked only once.
  assert.match(await site.get("/metrics"), /^saguin_bridge_stopped\{bridge="up"\} 1$/m);
  assert.equal(await site.said(/a bridge has stopped and needs a person.*is parked/), 1);
  await site.bridge(({ sent }) => sent === 24);
  await site.broker.stop();
  await site.broker.startAgain();
  await allParked();

  for (const topic of ["log/skipped", "plain/skipped"]) {
    const skip = () => site.act("skip-parked", { bridge: "up", topic, all: true });
    await until("a skip between two tries", async () => await skip() === 200);
  }
  refusing = false;
  await publish(site, "log/skipped=new", "plain/skipped=new");
  assert.equal(await site.act("retry-parked", { bridge: "up" }), 200);
  const { unsent } = await site.bridge(({ lag_records, reason }) => lag_records === 0 && !reason);
  assert.equal(unsent.peer_refused, 24);
  assert.match(await site.get("/metrics"), /^saguin_bridge_stopped\{bridge="up"\} 0$/m);
  const at = (level: string) =>
    ["log", "plain", "state"].flatMap((root) =>
      [...accepted].filter((line) => line.startsWith(`${root}/${level}=`))
    );
  assert.deepEqual(at("retried"), [...lines("retried"), "state/retried=0"]);
  assert.deepEqual(at("skipped"), ["log/skipped=new", "plain/skipped=new"]);
}
