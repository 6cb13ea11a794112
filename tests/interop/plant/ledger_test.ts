/** Real Sparkplug nodes and VDA 5050 vehicles, through a gateway and a centre as in the manual. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { BadLink } from "../../bridge/peers.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { subscribed } from "../../support/clients.ts";
import { seeded } from "../../support/random.ts";
import { patient, until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Ledger } from "./ledger.ts";
import { type Heat, Line, Vehicle } from "./machines.ts";
import { manualDocument, manualText, select } from "./manual.ts";

/** Returns the gateway's configuration, with the bridge if `centre` is given. */
function gatewayText(centre?: { port: number }) {
  return manualText("gateway", (document) => {
    // The devices' Keep Alive is long, so that a busy machine kills none of them.
    document.broker.session = { will_grace: `${patient(5)}s` };
    if (centre === undefined) return;
    document.bridges = manualDocument().bridges;
    Object.assign(document.bridges.centre, {
      peer: `tcp://127.0.0.1:${centre.port}`,
      retry_max: "100ms",
    });
  });
}

Deno.test("a plant's alerts and values are those that its devices measured, through outages and kills", async () => {
  const random = seeded("plant");
  const ledger = new Ledger();
  await using centre = await BrokerProcess.start(manualText("centre"));
  await using gateway = await BrokerProcess.start(gatewayText());
  using uplink = new BadLink(centre);
  await using first = new Line("line1", gateway, ledger, random);
  await using second = new Line("line2", gateway, ledger, random);
  await using tug = new Vehicle("tug", gateway, ledger, random);
  await using lift = new Vehicle("lift", gateway, ledger, random);
  const atGateway = (when: string) => ledger.agrees(gateway, `at the gateway ${when}`);
  const everywhere = async (when: string) => {
    await atGateway(when);
    await ledger.agrees(centre, `at the centre ${when}`);
  };
  const heat = () => random.pick<Heat>(["hot", "well"]);
  const heats = (count: number) =>
    Array.from({ length: count }, () => random.pick<Heat>(["hot", "well", "bad"]));

  // The first line runs before there is a bridge, so the centre has to ask for its births.
  await first.start("well");
  await atGateway("at the start");
  ledger.forgetValues();
  gateway.configure(gatewayText(uplink));
  gateway.signal("SIGHUP");
  await gateway.line(/msg="reloaded/);
  await second.start("well");
  await Promise.all([tug.start(), lift.start()]);
  await everywhere("with the bridge");
  await first.measureUnnamed();
  await until("the centre's request", () => first.process.count("reborn") > 0);
  await first.measure("hot", "bad", "hot", "well");
  await everywhere("after the rebirth that the centre asked for");

  // The second line's oven comes back with other aliases, and its birth is lost.
  await second.process.do("unplug");
  ledger.ovenIs(second.name, "dead");
  await everywhere("after a DDEATH");
  await second.process.do("plugWithoutBirth");
  await second.measureUnnamed();
  ledger.ovenIs(second.name, "alive");
  await until("a request", () => second.process.count("reborn") > 0);
  await second.measure("hot", "well");
  await everywhere("after a lost birth");

  /** Every kind of accident of a device, in a random order. */
  const accidents = async (when: string) => {
    const acts: Record<string, (line: Line, vehicle: Vehicle) => Promise<void>> = {
      "readings": (line) => line.measure(...heats(6)),
      "a failed probe in a hot oven": (line) => line.measure("hot", "bad"),
      "other aliases": (line) => line.replug(heat()),
      async "a killed node"(line) {
        await line.kill();
        await atGateway(`with a dead node ${when}`);
        await line.start(heat());
      },
      async "history"(line) {
        await line.measure("well");
        await atGateway(`before history ${when}`);
        await line.cut();
        await line.measure("well", "hot", "bad", "hot", "well", "well");
        await line.reconnect();
      },
      async "history of an oven that is still hot"(line) {
        await line.measure("hot");
        await atGateway(`before history ${when}`);
        await line.cut();
        await line.coolUnseen();
        await line.measure("hot");
        await line.reconnect();
      },
      async "a killed vehicle"(_, vehicle) {
        await vehicle.kill();
        await atGateway(`with a dead vehicle ${when}`);
        await vehicle.start();
      },
      async "a vehicle out of range"(_, vehicle) {
        await vehicle.cut();
        await atGateway(`with a lost vehicle ${when}`);
        await vehicle.reconnect();
      },
    };
    for (const [name, act] of random.shuffled(Object.entries(acts))) {
      const vehicle = random.pick([tug, lift]);
      await act(random.pick([first, second]), vehicle);
      await vehicle.drive();
      await atGateway(`after ${name} ${when}`);
    }
  };

  for (let round = 0; round < CAMPAIGN; round++) {
    await accidents("while all is up");
    await everywhere("after the accidents");

    uplink.open = false;
    uplink.cut();
    await accidents("in an outage");

    // The power fails in the hall. One vehicle starts again with the gateway, and one does not.
    await gateway.kill();
    await Promise.all([first, second].map(({ process }) => process.is("offline")));
    await Promise.all([tug.kill(false), lift.kill()]);
    await gateway.startAgain();
    await Promise.all([tug.start(), first.reconnect(), second.reconnect()]);
    await atGateway("after its kill");
    await lift.start();
    uplink.open = true;
    await everywhere("after the outage");

    await centre.kill();
    await accidents("while the centre is dead");
    const rows = () => select(centre, "SELECT count(*) FROM sparkplug")[0][0] as number;
    const before = rows();
    await centre.startAgain();
    await until("the backlog to begin", () => rows() > before);
    await centre.kill();
    await centre.startAgain();
    await everywhere("after its kills");
  }

  // Only the birth says that this excursion is over, and only history that it has happened.
  await first.measure("well");
  await atGateway("before the last outage");
  await first.cut();
  await first.measure("hot", "well");
  await first.reconnect();
  await everywhere("after history that ends hot");

  // An oven that was known to be hot has cooled meanwhile. That is one excursion.
  await second.measure("hot");
  await atGateway("before the oven cools");
  await second.cut();
  await second.measure("hot", "well", "well");
  await second.reconnect();
  await everywhere("after history that begins hot");

  using late = await WireClient.connected(centre.port);
  const birth = "spBv1.0/dairy/DBIRTH/line1/oven";
  await subscribed(late, `$sparkplug/certificates/${birth}`);
  const { payload } = await late.expectPublish(`$sparkplug/certificates/${birth}`);
  const [[newest]] = select(
    centre,
    `SELECT temperature FROM sparkplug WHERE _topic = '${birth}' ORDER BY _id DESC`,
  );
  assert.ok(Buffer.from(payload).includes(Buffer.from(Float64Array.of(newest as number).buffer)));

  // A last change of each oven shows that no false alert was still on its way.
  for (const line of [first, second]) await line.measure("hot");
  await everywhere("at the end");
  console.log(`${ledger.changes} changes of alerts at each broker`);
});
