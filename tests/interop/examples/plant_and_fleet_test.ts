/** fixtures/plant-gateway.yaml and fixtures/fleet-broker.yaml with the clients that they name. */
import assert from "node:assert/strict";
import { request, upgradeRequest } from "../../mqtt/listeners/clients.ts";
import { left, published, subscribed, taken, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { type ConnectOptions, encodePublish, join } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { accepts, PASSWORD, Started } from "./started.ts";

/** Takes one order over TLS with pika, and prints it. */
const WAREHOUSE = `
import pika, ssl, sys
port, authority, password = sys.argv[1:]
tls = pika.SSLOptions(ssl.create_default_context(cafile=authority), "gateway")
login = pika.PlainCredentials("warehouse", password)
with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(port), "/", login, ssl_options=tls)) as link:
    channel = link.channel()
    method, _, body = next(channel.consume("orders", inactivity_timeout=20))
    channel.basic_ack(method.delivery_tag)
    print(body.decode())
`;

async function admitted(conn: Deno.Conn, options: ConnectOptions): Promise<WireClient> {
  const client = WireClient.over(conn);
  await client.connect(options);
  await client.expectConnack();
  return client;
}

Deno.test("the plant: a new display gets every alarm and no old reading, the warehouse its order over AMQP", async () => {
  await using gateway = await Started.begin("plant-gateway.yaml", 8884);
  const etc = `${gateway.directory}/etc`;
  const press = [
    "--insecure",
    "--cafile",
    `${etc}/plant-ca.pem`,
    "--cert",
    `${etc}/press-1.pem`,
    "--key",
    `${etc}/press-1.key`,
  ];
  const report = async (what: string) =>
    assert.equal(await gateway.publish(8883, `plant/a/press-1/${what}`, ...press), 0);
  await report("reading/old");
  await report("alarm/heat");

  const path = `${gateway.directory}/run/mqtt.sock`;
  using display = await admitted(await Deno.connect({ transport: "unix", path }), {
    clientId: "d",
  });
  await subscribed(display, "plant/+/+/alarm/#");
  await taken(display, "plant/a/press-1/alarm/heat");
  await subscribed(display, "plant/+/+/reading/#");
  await report("reading/new");
  await taken(display, "plant/a/press-1/reading/new");

  await published(display, "plant/a/order", "40 lids");
  const { stdout } = await new Deno.Command("/usr/bin/python3", {
    args: ["-c", WAREHOUSE, String(gateway.port(5671)), `${etc}/plant-ca.pem`, PASSWORD],
    stderr: "inherit",
  }).output();
  assert.equal(text({ payload: stdout }), "40 lids\n");
});

Deno.test("the fleet: a vehicle back from a tunnel, through HAProxy, loses no reading and gets its command once", async () => {
  await using fleet = await Started.begin("fleet-broker.yaml", 8883);
  const etc = `${fleet.directory}/etc`;
  const balanced = freePort();
  Deno.copyFileSync(`${etc}/fleet.key`, `${etc}/fleet.pem.key`);
  Deno.writeTextFileSync(
    `${etc}/haproxy.cfg`,
    `global\n maxconn 100\nlisten mqtt\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n` +
      ` bind 127.0.0.1:${balanced} ssl crt ${etc}/fleet.pem\n` +
      ` server saguin unix@${fleet.directory}/run/balancer.sock send-proxy-v2-ssl-cn\n`,
  );
  await using _haproxy = new Deno.Command("/usr/sbin/haproxy", {
    args: ["-f", `${etc}/haproxy.cfg`],
  }).spawn();
  await until("HAProxy", () => accepts(balanced));
  const caCerts = [Deno.readTextFileSync(`${etc}/fleet.pem`)];
  const tls = (port: number) => Deno.connectTls({ hostname: "localhost", port, caCerts });
  const user = async (userName: string, port = fleet.port(8883), cleanStart = false) =>
    admitted(await tls(port), {
      clientId: userName,
      userName,
      password: PASSWORD,
      cleanStart,
      properties: { sessionExpiry: 600 },
    });

  using tracking = await user("tracking");
  await subscribed(tracking, "fleet/+/telemetry/#");
  using leaving = await user("vehicle-1");
  await subscribed(leaving, "fleet/vehicle-1/command/#");
  await left(leaving);
  await published(tracking, "fleet/vehicle-1/command/door", "open");

  using back = await user("vehicle-1", balanced);
  await taken(back, "fleet/vehicle-1/command/door", "open");
  const readings = Array.from({ length: 100 }, (_, i) => String(i));
  const topic = "fleet/vehicle-1/telemetry/speed";
  await back.send(join(...readings.map((payload) => encodePublish({ topic, payload }))));
  assert.deepEqual((await takenAll(tracking, readings.length)).map(text), readings);
  await published(back, "fleet/vehicle-1/trip", "12 km");
  using billing = await user("billing-1");
  await subscribed(billing, "$saguin/queue/trips");
  await taken(billing, "fleet/vehicle-1/trip", "12 km");

  using reset = await user("vehicle-1", balanced, true);
  await subscribed(reset, "fleet/vehicle-1/command/#");
  await published(tracking, "fleet/vehicle-1/command/door", "close");
  await taken(reset, "fleet/vehicle-1/command/door", "close");

  for (const [site, status] of [["map.fleet", 101], ["other", 403]]) {
    using page = await tls(fleet.port(8443));
    const { head } = await request(page, upgradeRequest({ Origin: `https://${site}.example` }));
    assert.match(head, new RegExp(`^HTTP/1.1 ${status}`));
  }
});
