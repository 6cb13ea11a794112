/** The shapes of bench/shapes.ts, in the order in which they run on one broker. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { sleep } from "../../tests/support/wait.ts";
import { Device, type Listeners, type Transport } from "./device.ts";

/** Measures `steps` calls of `step`, each of which does `each` of the things that are counted. */
export type Timed = (
  steps: number,
  step: (i: number) => Promise<unknown>,
  each?: number,
) => Promise<number>;

interface Shape {
  readonly name: string;
  prepare?(broker: Listeners): Promise<void>;
  run(broker: Listeners, timed: Timed): Promise<number>;
}

const READING = Buffer.from('{"temperature":21.5,"humidity":48,"battery":97,"linkquality":80}');

function pairs(over: Transport, qos: 0 | 1, count: number, steps: number, bytes: number) {
  return async (broker: Listeners, timed: Timed) => {
    await using connected = new AsyncDisposableStack();
    const payload = randomBytes(bytes);
    const exchanges = await Promise.all(Array.from({ length: count }, async (_, i) => {
      const writer = connected.use(await Device.connect(broker, `writer${i}`, over));
      const reader = connected.use(await Device.connect(broker, `reader${i}`, over));
      await reader.subscribe(`pair/${i}`, qos);
      return async () => {
        await writer.publish(`pair/${i}`, payload, qos);
        assert.ok(payload.equals(await reader.receive()), "a payload changed");
      };
    }));
    return await timed(steps, (i) => {
      payload.writeUInt32BE(i);
      return Promise.all(exchanges.map((exchange) => exchange()));
    }, count);
  };
}

/** A broker that has run for an hour has compiled the code for states. */
async function earlierStates(broker: Listeners): Promise<void> {
  await using device = await Device.connect(broker, "states");
  for (let i = 0; i < 10_000; i++) {
    await device.publish(`house/sensor/${i % 40}/state`, READING, 0, true);
  }
  await device.publish("done", READING, 1, true);
}

async function states(broker: Listeners, timed: Timed): Promise<number> {
  await using device = await Device.connect(broker, "states");
  // This commits, so each state is its topic's first since a commit, as that of a slow sensor is.
  await device.publish("done", READING, 1, true);
  await sleep(200); // The flush of that commit is not counted.
  return await timed(40, async (i) => {
    await device.publish(`house/sensor/${i}/state`, Buffer.from(Math.random().toFixed(3)), 0, true);
    await sleep(50);
  });
}

async function subscribe(broker: Listeners, timed: Timed): Promise<number> {
  await using device = await Device.connect(broker, "assistant");
  return await timed(3_000, (i) => device.subscribe(`zigbee2mqtt/device${i}/state`, 0));
}

/** Stores the retained messages of Home Assistant's discovery. */
async function discovery(broker: Listeners): Promise<void> {
  await using hub = await Device.connect(broker, "hub");
  for (let i = 0; i < 3_000; i++) {
    await hub.publish(`homeassistant/sensor/${i}/config`, Buffer.alloc(700, "x"), 0, true);
  }
  await hub.publish("done", READING, 1, true);
}

function wake(broker: Listeners, timed: Timed): Promise<number> {
  return timed(400, async (i) => {
    await using device = await Device.connect(broker, `sleeper${i % 100}`);
    await device.subscribe(`command/${i % 100}`, 1);
    await device.publish(`reading/${i % 100}`, READING, 1);
  });
}

export const SHAPES: readonly Shape[] = [
  { name: "picture", run: pairs("tcp", 0, 1, 400, 100_000) },
  { name: "subscribe", run: subscribe },
  { name: "subscribe_after_discovery", prepare: discovery, run: subscribe },
  { name: "states", prepare: earlierStates, run: states },
  { name: "wake", run: wake },
  { name: "tcp", run: pairs("tcp", 1, 50, 100, READING.length) },
  { name: "tls", run: pairs("tls", 1, 50, 100, READING.length) },
  { name: "websocket", run: pairs("ws", 1, 50, 100, READING.length) },
];
