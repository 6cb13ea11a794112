/** The same traffic and outage through mosquitto's bridges, and through what `--from-mosquitto` makes of them. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { BadLink } from "../bridge/peers.ts";
import { Ear, lineOf } from "../bridge/sites.ts";
import { Installed } from "../mosquitto/installed.ts";
import type { PublishOptions } from "../support/mqtt_bytes.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { mosquitto } from "./moving/mosquitto.ts";

interface Setting {
  /** `@` stands for the bridge's name. Without a `topic` line, `in` and `out` cross at QoS 1. */
  readonly lines: string;
  /** The keys that the conversion must name. */
  readonly named?: readonly string[];
  /** What arrives only through mosquitto (-) or only through saguin (+). */
  readonly differs?: readonly string[];
}

const both = (qos: number) => `topic @/in/# in ${qos}\ntopic @/out/# out ${qos}`;
const FIVE = "bridge_protocol_version mqttv50";

const SETTINGS: Record<string, Setting> = {
  plain: { lines: "" },
  qos0: { lines: both(0) },
  qos2: { lines: both(2) },
  both0: { lines: "topic @/# both 0" },
  both1: { lines: "topic @/# both 1" },
  overlap: { lines: `topic @/in/value/# in 1\n${both(0)}` },
  prefixes: { lines: "topic # in 1 @/in/ @/in/\ntopic # out 1 @/out/ @/out/moved/" },
  clean: { lines: "cleansession true" },
  cleanfar: { lines: "cleansession true\nlocal_cleansession false" },
  cleannear: { lines: "local_cleansession true" },
  v311: { lines: "bridge_protocol_version mqttv311" },
  v31: { lines: "bridge_protocol_version mqttv31", named: ["bridge_protocol_version"] },
  v5: { lines: FIVE },
  v5qos0: { lines: `${FIVE}\n${both(0)}` },
  v5clean: { lines: `${FIVE}\ncleansession true` },
  public: { lines: "try_private false" },
  ids: { lines: "remote_clientid @\nlocal_clientid near.@\nkeepalive_interval 30" },
  login: { lines: "remote_username north\nremote_password secret" },
  local: { lines: "local_username north", named: ["local_username"] },
  unsubscribe: { lines: "bridge_attempt_unsubscribe false", named: ["bridge_attempt_unsubscribe"] },
  robin: { lines: "round_robin true", named: ["round_robin"] },
  bound: { lines: "bridge_bind_address 127.0.0.1", named: ["bridge_bind_address"] },
  unretained: {
    lines: "bridge_outgoing_retain false",
    named: ["bridge_outgoing_retain"],
    differs: ["- far out/value/a=new"],
  },
  small: {
    lines: "bridge_max_packet_size 200",
    named: ["bridge_max_packet_size"],
    differs: ["+ far out/large at QoS 1"],
  },
  state: {
    lines: "notifications true\nnotification_topic @/out/state",
    named: ["notification_topic"],
    differs: ["+ far out/state=offline", "+ far out/state=online"],
  },
};
const NAMES = Object.keys(SETTINGS);

/** While it is down, it counts the attempts to connect. */
class CountedLink extends BadLink {
  isDown = false;
  refused = 0;

  protected override serve(socket: Socket): void {
    if (!this.isDown) return super.serve(socket);
    socket.once("data", () => {
      this.refused++;
      socket.end();
    });
  }
}

/** Reads up to a PINGRESP. Returns true if anything came before it. */
async function readsMore({ client, heard }: Ear): Promise<boolean> {
  await client.pingreq();
  for (let count = 0;; count++) {
    const packet = await client.next();
    if (packet.type === "pingresp") return count > 0;
    if (packet.type === "pubrel") await client.pubcomp(packet.packetId);
    if (packet.type !== "publish") continue;
    if (packet.qos > 0) await client[packet.qos > 1 ? "pubrec" : "puback"](packet.packetId);
    heard.push(packet);
  }
}

/** A broker's publisher, and all that a subscriber there has heard from the other broker. */
async function side(stack: AsyncDisposableStack, port: number, sends: string, name: string) {
  const client = stack.use(await WireClient.connected(port, { clientId: "publisher" }));
  const ear = stack.use(await Ear.at({ port }, `+/${sends === "in" ? "out" : "in"}/#`));
  let packetId = 0;
  return {
    async publish(level: string, payload: string, options: Partial<PublishOptions>) {
      for (const bridge of NAMES) {
        const topic = `${bridge}/${sends}/${level}`;
        await client.publish({ topic, payload, packetId: ++packetId, ...options });
      }
      // The last answer shows that the broker has everything, also at QoS 0.
      await client.publish({ topic: "done", payload: "", qos: 1, packetId: ++packetId });
      for (let open = 1 + (options.qos ? NAMES.length : 0); open > 0;) {
        const answer = await client.next();
        if (answer.type === "pubrec") await client.pubrel(answer.packetId);
        else open--;
      }
    },
    async heard() {
      while (await readsMore(ear));
      return ear.heard.map((packet) => {
        const [bridge, ...levels] = packet.topic.split("/");
        const topic = levels.join("/");
        // Both brokers may repeat a value, and at any QoS.
        const isValue = /value|state|probe/.test(topic);
        const what = isValue ? lineOf({ ...packet, topic }) : `${topic} at QoS ${packet.qos}`;
        return `${bridge}: ${name} ${what}`;
      });
    },
  };
}

/** Returns what has crossed, and what the conversion has printed. It waits for all of `expected`. */
async function play(broker: "mosquitto" | "saguin", expected: ReadonlySet<string> = new Set()) {
  await using stack = new AsyncDisposableStack();
  const installed = stack.use(new Installed("plant"));
  const listener = (port: number) =>
    `listener ${installed.port(port)} 127.0.0.1\nallow_anonymous true\nmax_inflight_messages 50\n`;
  installed.write("far.conf", listener(1884));
  stack.use(await mosquitto(installed, "far.conf", 1884));
  const links = NAMES.map(() => stack.use(new CountedLink({ port: installed.port(1884) })));
  const sections = Object.entries(SETTINGS).map(([name, { lines }], i) =>
    [
      `connection @\naddress 127.0.0.1:${links[i].port}\nrestart_timeout 1 2`,
      lines.includes("notifications") ? "" : "notifications false",
      /^topic /m.test(lines) ? "" : both(1),
      `${lines}\n`,
    ].join("\n").replaceAll("@", name)
  );
  const text = listener(1883) + sections.join("");
  installed.write("mosquitto.conf", text);
  const said = broker === "saguin" ? await installed.move() : "";
  stack.use(broker === "saguin" ? await installed.start() : await mosquitto(installed));
  const sides = [
    await side(stack, installed.port(1883), "out", "near"),
    await side(stack, installed.port(1884), "in", "far"),
  ];
  const publish = async (level: string, payload: string, options: Partial<PublishOptions>) => {
    for (const each of sides) await each.publish(level, payload, options);
  };
  const atEachQos = async (when: string) => {
    for (const qos of [0, 1, 2]) await publish(`${when}${qos}`, "x", { qos });
  };
  const heard = async () => new Set([...await sides[0].heard(), ...await sides[1].heard()]);
  const crosses = async (word: string) => {
    const ends = NAMES.flatMap((name) => [`${name}: near`, `${name}: far`]);
    let missing = ends;
    await until(
      word,
      async () => {
        await publish("probe", word, { qos: 2 });
        const probes = [...await heard()].filter((line) => line.endsWith(`probe=${word}`));
        missing = ends.filter((end) => !probes.some((line) => line.startsWith(end)));
        return missing.length === 0;
      },
      undefined,
      300,
    ).catch((cause) => {
      throw new Error(`"${word}" does not reach ${missing} through ${broker}`, { cause });
    });
  };

  await crosses("up");
  await atEachQos("before");
  await publish("large", "x".repeat(300), { qos: 1 });
  await publish("value/a", "first", { qos: 1, retain: true });
  await crosses("quiet");
  const releases = links.flatMap((link) => [link.stall("up"), link.stall("down")]);
  await atEachQos("dying");
  for (const link of links) {
    link.isDown = true;
    link.cut();
  }
  for (const release of releases) release();
  await until("the bridges to notice", () => links.every(({ refused }) => refused > 0));
  await atEachQos("outage");
  for (const payload of ["old", "new"]) {
    await publish("value/a", payload, { qos: 0, retain: true });
    await publish("value/b", payload, { qos: 1, retain: true });
  }
  for (const link of links) link.isDown = false;
  await crosses("again");
  await atEachQos("after");
  // What is still missing after this wait is reported as a difference.
  await until("what mosquitto carried", async () => expected.isSubsetOf(await heard()))
    .catch(() => {});
  await crosses("end");
  const crossed = new Set([...await heard()].filter((line) => !line.includes("probe=")));
  return { crossed, said, text };
}

Deno.test("converted bridges carry what mosquitto's carried, or the conversion names the setting", async (t) => {
  const before = (await play("mosquitto")).crossed;
  const isLost = (line: string) => {
    const [name, what] = line.split(": ");
    return SETTINGS[name].differs?.includes(`- ${what}`);
  };
  const { crossed, said, text } = await play(
    "saguin",
    new Set([...before].filter((line) => !isLost(line))),
  );
  const differences = [
    ...[...before.difference(crossed)].map((line) => line.replace(": ", ": - ")),
    ...[...crossed.difference(before)].map((line) => line.replace(": ", ": + ")),
  ];
  const lines = text.split("\n");
  const remarks = [...said.matchAll(/mosquitto\.conf:(\d+)/g)].map(([, number]) => ({
    bridge: lines.slice(0, +number).findLast((line) => line.startsWith("connection ")),
    key: lines[+number - 1].split(" ")[0],
  }));
  for (const [name, { named = [], differs = [] }] of Object.entries(SETTINGS)) {
    await t.step(`${name}: ${differs.join(", ") || "the same"}`, () => {
      assert.ok(differs.length === 0 || named.length > 0);
      assert.ok([...before].some((line) => line.startsWith(`${name}: `)));
      const own = differences.filter((line) => line.startsWith(`${name}: `));
      assert.deepEqual(own.map((line) => line.split(": ")[1]).sort(), [...differs].sort());
      const keys = remarks.filter(({ bridge }) => bridge === `connection ${name}`);
      // The remark on the connection itself is about restarts, which are not played here.
      assert.deepEqual(keys.map(({ key }) => key).filter((key) => key !== "connection"), named);
    });
  }
});
