/**
 * A move from SQLite to a memory provider and back, with traffic in between. A quiet reader comes
 * along: it is connected, but its last record is older than its Session Expiry.
 */
import { sleep } from "../../../support/wait.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import { MqttReader } from "../clients/mqtt_reader.ts";
import type { Area, Stream } from "../ledger.ts";
import type { Fault } from "../plan.ts";
import type { Run } from "../run.ts";

const alarms: Area = { name: "alarms", kind: "append" };
const QUIET_SECONDS = 6;

/** Its session may really expire on a slow machine. It is then owed nothing, and the run goes on. */
class QuietReader extends MqttReader {
  leftAt = Infinity;
  expired = false;

  protected override sessionLost(): void {
    // The broker counts whole seconds.
    this.expired = performance.now() - this.leftAt >= (QUIET_SECONDS - 1) * 1000;
    if (!this.expired) super.sessionLost();
  }
}

async function moveWithQuietReader(run: Run): Promise<void> {
  const { ledger } = run;
  const name = `pager-${ledger.steps.length}`;
  const stream: Stream = { topic: `alarms/${name}`, area: alarms, qos: 1, label: "open" };
  const destination = ledger.destination({
    name,
    takes: (message) => message.stream === stream,
    owes: () => !reader.expired,
    ordered: true,
    once: false,
  });
  const options = { name, filters: [stream.topic], sessionExpiry: QUIET_SECONDS, destination };
  const reader: QuietReader = await run.connect(new QuietReader(run, { ...options, qos: 1 }));
  const publisher = await run.connect(new MqttPublisher(run, { name: `${name}-alarm` }));
  const alarm = async () => {
    const message = ledger.create(stream);
    publisher.publish(message);
    await run.until("the answer to an alarm", () => publisher.unfinished === 0);
    return message;
  };
  await alarm();
  await run.until("the first alarm", () => destination.missing().length === 0);
  ledger.step(`${name} gets no record for longer than its Session Expiry`);
  await sleep((QUIET_SECONDS + 1) * 1000);

  await run.burst();
  reader.leftAt = performance.now();
  await run.stop();
  await reader.leave();
  await run.store.migrate("sqlite");
  await run.start();
  await alarm();
  reader.join();
  await run.until(`${name} to return`, () => reader.online);
  await alarm();
  await run.until(
    "the last alarm",
    () => destination.missing().every((m) => destination.hasPassed(m)),
  );
  await Promise.all([reader.leave(), publisher.leave()]);
}

export const snapshots: Fault = {
  name: "snapshots",
  // A memory provider keeps neither AMQP queues nor tables.
  excludes: ["amqp", "ingest"],
  leavesOn: () => "sqlite",
  configure: (run) => run.set("channels.alarms", { type: "append", start: "tail" }),
  async strike(run) {
    await run.burst();
    await run.stop();
    if (run.store.kind === "postgresql") await run.store.migrate("sqlite");
    await run.store.migrate("snapshots");
    await run.start();
    await run.traffic(30);
    await moveWithQuietReader(run);
  },
};
