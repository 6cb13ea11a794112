/**
 * Two devices of each kind, with topics and messages in the form that their documentation gives. The
 * first is the one that goes bad.
 */
export interface DocumentedDevices {
  readonly topics: readonly [string, string];
  readonly message: (device: number, isBad: boolean) => string;
  /** True if the bad message is a retained Will. */
  readonly isStatus?: true;
}

const onOneTopic = (topic: string) => [topic, topic] as const;
const seconds = () => Math.floor(Date.now() / 1_000);

function status(topics: readonly [string, string], alive: string, dead: string): DocumentedDevices {
  return { topics, message: (_, isBad) => isBad ? dead : alive, isStatus: true };
}

function disk(i: number, isBad: boolean) {
  return {
    tags: {
      device: ["sda1", "sdb1"][i],
      fstype: "ext4",
      host: "gateway",
      mode: "rw",
      path: ["/", "/data"][i],
    },
    fields: {
      total: [31_000_000_000, 250_000_000_000][i],
      used_percent: isBad ? 95.5 : [61.5, 10.5][i],
    },
  };
}

let packets = 0;

export const DOCUMENTED = {
  // Telegraf's plugins inputs.disk and outputs.mqtt, with the serializers influx and json.
  "Telegraf's lines": {
    topics: onOneTopic("telegraf/gateway/disk"),
    message(i, isBad) {
      const { tags, fields: { total, used_percent } } = disk(i, isBad);
      const pairs = Object.entries(tags).map((pair) => pair.join("="));
      return `disk,${pairs} total=${total}i,used_percent=${used_percent} ${seconds()}000000000\n`;
    },
  },
  "Telegraf's JSON": {
    topics: onOneTopic("hosts/gateway/disk"),
    message: (i, isBad) =>
      JSON.stringify({ ...disk(i, isBad), name: "disk", timestamp: seconds() }),
  },
  // An Event of EdgeX's API v3, as its MQTT export sends it.
  EdgeX: {
    topics: onOneTopic("edgex-export"),
    message(i, isBad) {
      const common = {
        deviceName: ["Freezer-A", "Freezer-B"][i],
        profileName: "Freezer",
        origin: seconds() * 1e9,
      };
      const value = isBad ? "-4.500000e+00" : ["-1.850000e+01", "-2.250000e+01"][i];
      const readings = [{
        id: crypto.randomUUID(),
        ...common,
        resourceName: "Temperature",
        valueType: "Float32",
        value,
      }];
      return JSON.stringify({
        apiVersion: "v3",
        id: crypto.randomUUID(),
        ...common,
        sourceName: "Temperature",
        readings,
      });
    },
  },
  // Meshtastic's JSON topic. `sender` is the gateway, `from` the node and `id` the packet.
  Meshtastic: {
    topics: onOneTopic("msh/EU_868/2/json/LongFast/!7efeee00"),
    message: (i, isBad) =>
      JSON.stringify({
        channel: 0,
        from: [2130636301, 2130636555][i],
        id: 452_000_000 + 7_919 * ++packets,
        payload: { air_util_tx: 0.43, battery_level: isBad ? 7 : [64, 98][i], voltage: 3.9 },
        sender: "!7efeee00",
        timestamp: seconds(),
        to: 4294967295,
        type: "telemetry",
      }),
  },
  // The page MQTT of Domoticz's wiki.
  Domoticz: {
    topics: onOneTopic("domoticz/out"),
    message: (i, isBad) =>
      JSON.stringify({
        Battery: 100,
        RSSI: 12,
        dtype: "Temp",
        id: ["00080A", "00080B"][i],
        idx: 5 + i,
        name: ["Boiler room", "Cellar"][i],
        nvalue: 0,
        stype: "TFA 30.3133",
        svalue1: isBad ? "48.2" : ["24.1", "12.6"][i],
        unit: 1,
      }),
  },
  Tasmota: status(["tele/washer/LWT", "tele/dryer/LWT"], "Online", "Offline"),
  Shelly: status(
    ["shellies/shelly1-A1B2C3/online", "shellies/shelly1-D4E5F6/online"],
    "true",
    "false",
  ),
  Homie: status(["homie/pump/$state", "homie/valve/$state"], "ready", "lost"),
} satisfies Record<string, DocumentedDevices>;
