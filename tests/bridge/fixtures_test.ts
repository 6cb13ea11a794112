import assert from "node:assert/strict";
import { parse } from "yaml";
import { example, ROOT } from "../manual/pages.ts";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, Ear, publish } from "./sites.ts";

const GATEWAY = `${ROOT}fixtures/pair-gateway.yaml`;

Deno.test("the pair of the manual works, on other ports and in other folders", async () => {
  const places = [temporaryPlace(), temporaryPlace()];
  const commands = example("rfcs/manual/bridges.md", "Gateways and a central broker", "sh");
  const start = (n: number) =>
    BrokerProcess.start(
      ({ directory }) =>
        Deno.readTextFileSync(ROOT + commands.match(/fixtures\/\S+/g)![n])
          .replaceAll("/var/tmp", directory).replace(/:988\d/, `:${freePort()}`)
          .replace(":1884", `:${places[0].port}`).replace(":1885", `:${places[1].port}`),
      places[n],
    );
  await using gateway = await start(1);
  await publish(gateway, "readings/boiler=71.5", "state/pump=on");
  await using central = await start(0);
  using there = await Ear.at(central);
  await there.upTo(
    ["readings/boiler=71.5", "state/pump=on", "status=online"].map((line) => `sites/north/${line}`),
  );
  await publish(central, "sites/north/orders/pump=off");
  using here = await Ear.at(gateway, "orders/#");
  await here.upTo(["orders/pump=off"]);

  // The new card comes after the session at the centre has ended.
  await gateway.stop();
  Deno.removeSync(`${gateway.directory}/saguin-gateway`, { recursive: true });
  using ender = await WireClient.connected(central.port, { clientId: "north" });
  await ender.disconnect();
  await gateway.startAgain();
  await publish(gateway, "readings/boiler=72");
  await there.upTo(["sites/north/readings/boiler=72"]);
  await publish(central, "sites/north/orders/pump=on");
  using onNewCard = await Ear.at(gateway, "orders/#");
  assert.deepEqual(await onNewCard.upTo(["orders/pump=on"]), ["orders/pump=on"]);
});

Deno.test("--check-config and --route say what the rules carry", async () => {
  const { stdout } = await runToEnd(["--check-config", GATEWAY]);
  assert.ok(stdout.includes(example("rfcs/manual/bridges.md", "Rules", "text")), stdout);
  const out = await runToEnd(["--route", GATEWAY, "readings/a"]);
  assert.match(
    out.stdout,
    /out "readings\/#", sends it to the peer as sites\/north\/readings\/a\n/,
  );
  const back = await runToEnd(["--route", GATEWAY, "sites/north/orders"]);
  assert.match(back.stdout, /brings it from the peer as orders, into orders\n/);
});

Deno.test("the webhook of the manual posts what the manual shows", async () => {
  const shown = (language: string) => example("rfcs/manual/webhooks.md", "Webhooks", language);
  using receiver = new Receiver();
  const local = `http://127.0.0.1:${receiver.port}`;
  await using site = await BridgeSite.start(
    parse(shown("yaml").replace("https://application.example", local)),
  );
  await publish(site, "iot/north/devices/state=on");
  await receiver.upTo("iot/north/devices/state=on");
  const [{ url, headers, body }] = receiver.posts;
  const general = (text: string) => JSON.parse(text.replace(/"(id|time)": ?[^,]+/g, '"$1": 0'));
  assert.deepEqual(general(String(body)), general(shown("json")));
  assert.deepEqual([url, headers.authorization], ["/readings", "Bearer 6f1c0b7e"]);
});
