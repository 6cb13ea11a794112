/** The recipes of the manual, against mock servers that enforce the clouds' published limits. */
import assert from "node:assert/strict";
import { createServer } from "node:tls";
import type { IConnectPacket, IPublishPacket } from "mqtt-packet";
import { parse } from "yaml";
import { example } from "../manual/pages.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { until } from "../support/wait.ts";
import { listening, relay, ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, numbered, publish } from "./sites.ts";

interface Service {
  readonly heading: string;
  readonly alpn?: string;
  readonly needsCertificate: boolean;
  readonly admits: (connect: IConnectPacket) => boolean;
  readonly topics: RegExp;
  readonly filters: RegExp;
  /** The mock ignores the publishes above this number in one second. */
  readonly rate: number;
  /** The maximum size in bytes of a payload. */
  readonly payloadBytes: number;
  /** The properties of an MQTT 5 CONNACK. */
  readonly offers?: object;
  /** The topics at the service of a local `data/a` and of the request. */
  readonly arrivals: readonly [data: string, request?: string];
  /** A topic that the service sends, and its local topic. */
  readonly command: readonly [string, string];
}

const SERVICES: readonly Service[] = [{
  heading: "AWS IoT Core",
  alpn: "x-amzn-mqtt-ca",
  needsCertificate: true,
  admits: ({ keepalive }) => keepalive! <= 1_200,
  topics: /^(\$aws\/things\/north\/shadow\/update|[^$/][^/]*(\/[^/]*){0,7})$/,
  filters: /^\$aws\/things\/north\/shadow\//,
  rate: 100,
  payloadBytes: 128 * 1024,
  arrivals: ["sites/north/a", "$aws/things/north/shadow/update"],
  command: ["$aws/things/north/shadow/update/delta", "shadow/delta"],
}, {
  heading: "Azure IoT Hub",
  needsCertificate: true,
  admits: ({ protocolVersion, username, clientId, keepalive }) =>
    protocolVersion === 4 && keepalive! <= 1_177 &&
    username!.startsWith(`example.azure-devices.net/${clientId}/?api-version=`),
  topics:
    /^(devices\/north\/messages\/events\/|\$iothub\/twin\/PATCH\/properties\/reported\/\?\$rid=\w+)$/,
  filters: /^(devices\/north\/messages\/devicebound|\$iothub\/twin\/res)\/#$/,
  rate: 100,
  payloadBytes: 256 * 1024,
  arrivals: ["devices/north/messages/events/", "$iothub/twin/PATCH/properties/reported/?$rid=7"],
  command: ["devices/north/messages/devicebound/%24.to=north", "commands"],
}, {
  heading: "Azure Event Grid",
  needsCertificate: true,
  admits: ({ properties, username, keepalive }) =>
    username === "north" && keepalive! <= 1_160 && properties?.userProperties === undefined &&
    properties!.sessionExpiryInterval! <= 8 * 3_600,
  topics: /^sites\/north\//,
  filters: /^commands\/north\//,
  rate: 100,
  payloadBytes: 512 * 1024,
  offers: {
    maximumQoS: 1,
    maximumPacketSize: 512 * 1024,
    retainAvailable: false,
    subscriptionIdentifiersAvailable: false,
  },
  arrivals: ["sites/north/a"],
  command: ["commands/north/stop", "commands/stop"],
}, {
  heading: "ThingsBoard",
  needsCertificate: false,
  admits: ({ username }) => username === "ACCESS_TOKEN",
  topics: /^v1\/devices\/me\/(telemetry|rpc\/response\/\d+)$/,
  filters: /^v1\/devices\/me\/rpc\/request\/\+$/,
  rate: Infinity,
  payloadBytes: 64 * 1024,
  arrivals: ["v1/devices/me/telemetry", "v1/devices/me/rpc/response/7"],
  command: ["v1/devices/me/rpc/request/7", "rpc/request/7"],
}];

/** A mock of one service. It records each packet that the service would close the connection for. */
class MockService extends ScriptedPeer {
  readonly offences: string[] = [];
  readonly accepted: string[] = [];
  #times: number[] = [];

  constructor(readonly service: Service) {
    super();
    if (service.offers !== undefined) this.connack = { properties: service.offers };
    this.onSubscribe = (filter) => service.filters.test(filter) ? 1 : 0x80;
    this.onPublish = (packet) => this.#take(packet);
  }

  #take({ topic, payload, qos, retain }: IPublishPacket): number | undefined {
    if (qos === 2 || retain || !this.service.topics.test(topic)) {
      this.offences.push(`${topic} at QoS ${qos}, RETAIN ${retain}`);
    }
    if (payload.length > this.service.payloadBytes) return void this.cut();
    this.#times = this.#times.filter((time) => time > performance.now() - 1_000);
    if (this.#times.push(performance.now()) > this.service.rate) return undefined;
    this.accepted.push(`${topic}=${payload}`);
    return 0;
  }
}

Deno.test("each cloud recipe of the manual carries data and commands within the service's limits", async () => {
  using stack = new DisposableStack();
  const place = temporaryPlace();
  const authority = Certified.authority("cloud");
  const server = authority.issue({ commonName: "localhost", dns: ["localhost"] });
  const own = authority.issue({ commonName: "north" });
  for (
    const [name, text] of [
      ["ca.pem", authority.cert],
      ["north.pem", own.cert],
      ["north.key", own.key],
    ]
  ) {
    Deno.writeTextFileSync(`${place.directory}/${name}`, text);
  }
  const bridges: Record<string, Record<string, unknown>> = {};
  const mocks = SERVICES.map((service) => {
    const mock = stack.use(new MockService(service));
    const { alpn, needsCertificate: requestCert } = service;
    const tls = { cert: server.cert, key: server.key, ca: authority.cert, requestCert };
    const front = stack.use(
      listening(createServer({ ...tls, ALPNProtocols: alpn && [alpn] }, (socket) => {
        if (alpn === undefined || socket.alpnProtocol === alpn) relay(socket, mock.port);
        else socket.destroy();
      })),
    );
    const recipe = example("rfcs/manual/clouds.md", service.heading, "yaml");
    const [[name, bridge]] = Object.entries<Record<string, unknown>>(
      parse(recipe.replaceAll("/etc/saguin", place.directory)).bridges,
    );
    assert.ok(Number(bridge.max_publish_rate ?? Infinity) <= service.rate, name);
    bridges[name] = {
      ...bridge,
      peer: `tls://localhost:${front.port}`,
      ca_file: `${place.directory}/ca.pem`,
      retry_min: "20ms",
      retry_max: "200ms",
    };
    return mock;
  });
  await using site = await BridgeSite.start({ bridges }, place);
  for (const name of Object.keys(bridges)) await site.bridge(undefined, name);

  const readings = numbered(30, (n) => `{"n":${n}}`);
  await publish(
    site,
    ...readings.map((payload) => ({ topic: "data/a", payload, qos: 2, retain: true })),
    ...["shadow/update", "twin/report/7", "rpc/response/7"].map((topic) => `${topic}={}`),
  );
  using ear = await Ear.at(site);
  for (const mock of mocks) {
    const { heading, admits, filters, arrivals: [data, request], command } = mock.service;
    const wanted = readings.map((payload) => `${data}=${payload}`);
    await mock.upTo(request ? [...wanted, `${request}={}`] : wanted);
    assert.deepEqual(
      [...new Set(mock.accepted)].filter((line) => line.startsWith(`${data}=`)),
      wanted,
    );
    assert.deepEqual(mock.offences, [], heading);
    assert.ok(mock.all("connect").every(admits), heading);
    for (const { subscriptions: [{ topic, qos }], properties } of await mock.got("subscribe", 1)) {
      assert.ok(filters.test(topic) && qos < 2, topic);
      // Event Grid refuses User Properties and Subscription Identifiers in a SUBSCRIBE.
      assert.deepEqual(Object.keys(properties ?? {}), [], topic);
    }
    mock.deliver(1, command[0], heading);
    await ear.upTo([`${command[1]}=${heading}`]);
  }

  // The payload is above the limits of AWS and ThingsBoard, which then close the connection.
  await publish(site, `data/camera=${"x".repeat(200 * 1024)}`, "data/b=after");
  for (const mock of mocks) {
    await until(mock.service.heading, () => mock.accepted.some((line) => line.endsWith("=after")));
  }
});
