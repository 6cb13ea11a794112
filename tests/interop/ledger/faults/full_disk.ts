/**
 * Another program fills the file system. No bound of the configuration is reached, so nothing may be
 * dropped. Live QoS 0 traffic has to go on, and stored sessions have to connect and drain, also
 * after a restart on the full disk.
 */
import { Silence } from "../../../support/wire.ts";
import { MqttReader, SESSION_DROPS } from "../clients/mqtt_reader.ts";
import type { Fault } from "../plan.ts";
import type { Run } from "../run.ts";
import { configureBallast, fillWithBallast, visitor } from "./ballast.ts";

async function expectLiveTraffic(run: Run): Promise<void> {
  using client = await visitor(run, "live");
  await client.subscribe({ subscriptions: [{ filter: "live/#", retainHandling: 2 }] });
  await client.expectSuback(1, [0]);
  for (const retain of [false, true]) {
    const payload = "x".repeat(20_000);
    await client.publish({ topic: "live/x", payload, retain });
    try {
      await client.expectPublish("live/x", payload);
    } catch (error) {
      if (!(error instanceof Silence)) throw error;
      run.ledger.fail(`a full disk stops live QoS 0 traffic${retain ? " that is retained" : ""}`);
    }
  }
}

async function expectSessionsToDrain(run: Run): Promise<void> {
  const readers = run.consumers.filter((consumer) => consumer instanceof MqttReader)
    .filter(({ reading }) => reading.destination.terms.dropMetric === SESSION_DROPS)
    .filter(() => run.random.chance(0.5))
    // Each step of QoS 2 has to be stored, and a broker cannot hold room back on a server's disk.
    .filter(({ reading }) => reading.qos < 2 || run.store.kind !== "postgresql");
  run.ledger.step(`${readers.map(({ name }) => name).join(", ")} connect anew and drain`);
  for (const reader of readers) {
    reader.cut();
    reader.behave("prompt");
  }
  // What a bridge was to bring in, and a QoS 2 message that is not released, may still wait for room.
  const stuck = () =>
    readers.filter(({ online, reading: { destination } }) =>
      !online ||
      destination.missing().some((message) =>
        !message.stream.bridged && message.finished && !destination.mayDrop(message) &&
        !destination.hasPassed(message)
      )
    );
  await run.reaches(() => stuck().length === 0);
  for (const { name, online, lastEnd, reading } of stuck()) {
    if (!online) run.ledger.fail(`${name} cannot connect while the disk is full: ${lastEnd}`);
    else {
      const message = reading.destination.missing().find(({ finished }) => finished);
      run.ledger.fail(`${name} cannot drain its session while the disk is full`, message);
    }
  }
}

export const fullDisk: Fault = {
  name: "full disk",
  configure: configureBallast,
  async strike(run) {
    run.ledger.refusing = true;
    // QoS 0 publishes have no answer, so earlier ones may still be under way.
    const ids = { from: run.ledger.settled + 1, below: Infinity };
    run.ledger.fullDisks.push(ids);
    run.store.fill();
    run.publish(30);
    await fillWithBallast(run);
    await run.traffic(60);
    await run.traffic(40, 3_000);
    const end = run.random.pick(["kill", "stop", undefined, undefined] as const);
    if (end !== undefined) {
      await run[end]();
      await run.start();
    }
    await expectLiveTraffic(run);
    await expectSessionsToDrain(run);
    await run.traffic(30);
    run.ledger.step("the disk has room again");
    run.store.free();
    ids.below = run.ledger.nextId;
  },
};
