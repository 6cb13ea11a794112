/** `--from-mosquitto` on what mosquitto itself would not start with, and the `$SYS` topics. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { KEYS } from "../../src/mosquitto/keys.ts";
import { aclFindings } from "../auth/support.ts";
import { runToEnd } from "../support/broker_process.ts";
import { pinged, published, subscribed } from "../support/clients.ts";
import { Guarded } from "../support/guarded.ts";
import { WireClient } from "../support/wire.ts";
import { Installed } from "./installed.ts";

Deno.test("each mistake is named by file and line, shows no password, and opens nothing", async () => {
  using installed = new Installed("wrong");
  const said = await installed.move();
  for (const name of ["mosquitto.conf", "acl", "passwd"]) {
    const marked = installed.read(name).split("\n").flatMap((line, i) =>
      line.startsWith("# !") ? i + 2 : []
    );
    const named = [...said.matchAll(new RegExp(`^\\S+/${name}:(\\d+): `, "gm"))];
    assert.deepEqual([...new Set(named.map(([, line]) => Number(line)))], marked, said);
  }
  const written = installed.read("new/saguin.yaml");
  assert.doesNotMatch(said + written, /hunter2/);
  assert.equal(parse(written).broker.mqtt.listen.tcp.length, 1);
  await using broker = await installed.start();
  await assert.rejects(WireClient.connected(broker.port));
  using ann = await WireClient.connected(broker.port, { userName: "ann", password: "ann-pw" });
  for (const [topic, code] of [["a/1", 0], ["a/{x}/key", 0x87], ["b/c", 0x87]] as const) {
    await ann.publish({ topic, payload: "", qos: 1, packetId: 1 });
    await ann.expectPuback(1, code);
  }
  const again = await runToEnd(installed.command);
  assert.equal(again.code, 1);
  assert.match(again.stderr, /is there already/);
});

Deno.test("every key with a senseless value still gives a configuration that starts", async () => {
  for (const value of ["true", "7"]) {
    using installed = new Installed("house");
    installed.write("mosquitto.conf", [...KEYS.keys()].map((key) => `${key} ${value}\n`).join(""));
    await installed.move();
  }
});

Deno.test("the file plugins of 2.1 are followed, from a container's paths too", async () => {
  using installed = new Installed("house");
  installed.write(
    "mosquitto.conf",
    `plugin_load users /usr/lib/mosquitto_password_file.so
plugin_opt_password_file /mosquitto/config/passwd
global_plugin /usr/lib/mosquitto_acl_file.so
plugin_opt_acl_file /mosquitto/config/acl
listener 1883
plugin_use users
listener 1884
listener_allow_anonymous true`,
  );
  await installed.move();
  const [closed, open] = parse(installed.read("new/saguin.yaml")).broker.mqtt.listen.tcp;
  assert.equal(Deno.readTextFileSync(closed.password_file), installed.read("passwd"));
  assert.deepEqual(
    [closed.allow_anonymous, open.allow_anonymous, open.password_file],
    [false, true, undefined],
  );
  assert.deepEqual(parse(installed.read("new/acl.yaml")).users.zigbee, ["user-zigbee", "patterns"]);
});

Deno.test("where versions of mosquitto differ, the stricter reading is taken and named", async () => {
  const moved = async (text: string) => {
    using installed = new Installed("house");
    installed.write("mosquitto.conf", text);
    const said = await installed.move();
    return { said, ...parse(installed.read("new/saguin.yaml")).broker };
  };
  const local = await moved(
    "per_listener_settings true\nallow_anonymous true\npassword_file passwd",
  );
  assert.equal(local.mqtt.listen.tcp[0].address, "127.0.0.1:1883");
  assert.match(local.said, /conf:3: password_file .* 2\.0\.20 on loopback/);

  const pair = await moved("allow_anonymous true\nlistener 1 ::\nlistener 1\nsocket_domain ipv4");
  assert.deepEqual(pair.mqtt.listen.tcp, [{ name: "tcp-1", address: ":1", allow_anonymous: true }]);

  const disputed = await moved(`per_listener_settings true
listener 1
allow_anonymous true
bind_interface lo
listener 2 0.0.0.0
port 3
allow_anonymous true`);
  assert.deepEqual(disputed.mqtt.listen.tcp.map(({ address }: { address: string }) => address), [
    "127.0.0.1:1",
  ]);
  assert.match(disputed.said, /conf:7: allow_anonymous .* both listeners are left out/);
});

Deno.test("each listener keeps its MQTT versions, and the user name replaces the client id", async () => {
  using installed = new Installed("house");
  installed.write(
    "mosquitto.conf",
    `password_file passwd
max_queued_messages 0
listener ${installed.port(1883)} 127.0.0.1
use_username_as_clientid true
listener ${installed.port(1884)} 127.0.0.1
accept_protocol_versions 3, 5`,
  );
  await installed.move();
  assert.equal(parse(installed.read("new/saguin.yaml")).broker.limits.session_queue_bytes, "1GiB");
  await using broker = await installed.start();
  const as = (userName: string) => ({ userName, password: `${userName}-pw`, clientId: "zigbee" });
  await assert.rejects(WireClient.connected(installed.port(1884), { ...as("plug"), level: 4 }));
  using owner = await WireClient.connected(installed.port(1884), as("zigbee"));
  using guest = await WireClient.connected(broker.port, as("plug"));
  await pinged(owner);
  using again = await WireClient.open(broker.port);
  await again.connect({ ...as("plug"), clientId: "" });
  assert.equal((await again.expectConnack()).properties.assignedClientId, "plug");
  await guest.expectClose(0x8e);
});

Deno.test("a bridge keeps its cloud topics, ALPN, window, notifications and long session", async () => {
  using installed = new Installed("house");
  installed.write(
    "mosquitto.conf",
    `connection up
address localhost:443
bridge_tls_use_os_certs true
bridge_alpn x-amzn-mqtt-ca
bridge_outgoing_retain false
notification_topic link
notifications_local_only true
topic shadow/# both 1 aws/ $aws/things/$1/
topic /devices/# out 0
connection meter
address localhost
notifications false
try_private false
topic /devices/meter/+ in 1`,
  );
  await installed.move();
  const { up, meter } = parse(installed.read("new/saguin.yaml")).bridges;
  assert.deepEqual(up.topics, [
    {
      direction: "out",
      filter: "aws/shadow/#",
      topic: "$aws/things/$$1/shadow/$#",
      max_qos: 1,
      keep: "64MiB",
    },
    { direction: "in", filter: "$aws/things/$1/shadow/#", topic: "aws/shadow/$#", max_qos: 1 },
    { direction: "out", filter: "/devices/#", topic: "/devices/$#", max_qos: 0, relay: true },
  ]);
  assert.deepEqual(
    [up.alpn, up.send_retain, up.inflight_per_topic, up.session_expiry, up.status_topic],
    ["x-amzn-mqtt-ca", false, 20, "365d", undefined],
  );
  assert.deepEqual([up.notification_topic, meter.notification_topic], ["link", "none"]);
  assert.deepEqual([up.try_private, meter.try_private], [true, undefined]);
  assert.deepEqual([up.send_existing_values, meter.send_existing_values], [true, true]);
});

Deno.test("a file of mosquitto in the place of ours is answered with the command", async () => {
  using installed = new Installed("windows");
  const { stderr } = await runToEnd(["--check-config", `${installed.directory}/mosquitto.conf`]);
  assert.match(stderr, /is a configuration of mosquitto.* saguin --from-mosquitto /);
  assert.match(
    aclFindings(installed.read("acl")).join("\n"),
    /^1:1 is an ACL file of mosquitto.*$/,
  );
});

Deno.test("sys_interval serves counted $SYS topics, retained at first and then as they change", async () => {
  await using guarded = await Guarded.start({ mqtt: "sys_interval: 1s" });
  using watcher = await guarded.client("watcher");
  await subscribed(watcher, "$SYS/broker/#");
  assert.equal((await watcher.expectPublish("$SYS/broker/version")).retain, true);
  using other = await guarded.client("other");
  await published(other, "a", "1", { retain: true });
  await published(other, "$SYS/broker/clients/connected", "99", { qos: 0 });
  const heard = new Map<string, number>();
  while (heard.get("publish/messages/received") !== 2) {
    const { topic, payload } = await watcher.expectPublish();
    heard.set(topic.slice("$SYS/broker/".length), parseInt(new TextDecoder().decode(payload)));
    assert.ok(heard.get("uptime")! < 60 && heard.get("clients/connected") !== 99);
  }
  assert.equal(heard.get("clients/connected"), 2);
  assert.equal(heard.get("retained messages/count"), 1);
  assert.ok(heard.get("messages/received")! >= 5 && heard.get("messages/sent")! >= 20);
});
