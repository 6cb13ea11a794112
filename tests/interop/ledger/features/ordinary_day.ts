/**
 * The traffic in which `store_after` takes all its ways: many devices that publish now and then, on
 * topics with different sets of durable subscribers. It has to be a run's only traffic, because dense
 * publishers would send nearly every message the stored way.
 */
import { type Habit, LateReader } from "../clients/late_reader.ts";
import {
  drawnOptions,
  filtersOf,
  MqttReader,
  type ReaderOptions,
  SESSION_DROPS,
  within,
} from "../clients/mqtt_reader.ts";
import { PacedPublisher, PARTLY_RETAINED, Schedule } from "../clients/paced_publisher.ts";
import type { Area, Qos } from "../ledger.ts";
import { type Feature, randomFor } from "../plan.ts";
import type { Run } from "../run.ts";
import { STORE_AFTER_MS } from "./store_after.ts";

const DEVICES_OF_AN_AREA = 4;

interface HighestQos {
  readonly publishQos?: 1 | 2;
  readonly subscribeQos?: 1 | 2;
}

const HABITS: Record<string, Habit> = {
  // It misses the deadline now and then, and is mostly just in time.
  slow: (random) => random.below(1.3 * STORE_AFTER_MS),
  stalling: (random) => random.chance(0.06) ? 5 * STORE_AFTER_MS : 0,
  reconnecting: (random) => random.chance(0.08) ? random.pick(["cut", "takeOver"] as const) : 0,
};

function area(name: string): Area {
  return { name, kind: "broadcast" };
}

function reading(run: Run, name: string, areas: readonly Area[], qos: 1 | 2): ReaderOptions {
  const destination = run.ledger.destination({
    name,
    takes: within(areas),
    ordered: true,
    once: qos === 2,
    dropMetric: SESSION_DROPS,
  });
  // A smaller window is often full of acknowledgements that wait for their write.
  const receiveMaximum = qos === 1 ? 1000 : 20;
  return {
    ...drawnOptions(run, name),
    receiveMaximum,
    filters: filtersOf(areas),
    qos,
    destination,
  };
}

async function addDevice(
  run: Run,
  schedule: Schedule,
  area: Area,
  number: number,
  highestQos: Qos,
): Promise<void> {
  const name = `${area.name}-device-${number}`;
  const level = number === 0 ? 4 : 5;
  const device = await run.connect(new PacedPublisher(run, { name, level }, schedule));
  const add = (label: string, qos: Qos) =>
    run.streams.set({ topic: `${area.name}/${name}/${label}`, area, qos, label }, device);
  add("reading", 1);
  add(PARTLY_RETAINED, 1);
  // Each QoS on the one topic is a stream of its own, since MQTT promises no order between them.
  if (number < 2) add(PARTLY_RETAINED, 0);
  if (number % 2 === 0 && highestQos === 2) add(PARTLY_RETAINED, 2);
}

/**
 * Two quick readers get everything, and the run leaves them alone. Each late reader has an area of
 * its name without the other late readers, and one area with them.
 */
export function ordinaryDay({ publishQos = 2, subscribeQos = 2 }: HighestQos = {}): Feature {
  return {
    name: "an ordinary day",
    async start(run) {
      const shared = area("everybody");
      const areas = [area("quick"), shared];
      for (const [name, habit] of Object.entries(HABITS)) {
        const own = area(name);
        areas.push(own);
        const qos = name === "reconnecting" ? subscribeQos : 1;
        await run.addConsumer(new LateReader(run, reading(run, name, [own, shared], qos), habit));
      }
      await run.connect(new MqttReader(run, reading(run, "quick-a", areas, 1)));
      await run.connect(new MqttReader(run, reading(run, "quick-b", areas, subscribeQos)));
      const schedule = run.cleanup.use(new Schedule(randomFor(run.plan.seed, "schedule")));
      for (const each of areas) {
        for (let n = 0; n < DEVICES_OF_AN_AREA; n++) {
          await addDevice(run, schedule, each, n, publishQos);
        }
      }
    },
  };
}
