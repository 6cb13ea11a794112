import type { Broker } from "../../src/broker/broker.ts";
import type { ManualTime } from "../broker/rig.ts";
import type { BrokerOptions } from "./broker_process.ts";

/** A subscriber in the test's process answers within a few turns, however slow the machine is. */
const PATIENT_TURNS = 8;

/**
 * Lets `store_after` pass on a clock that otherwise stands still. If a publish waits for a subscriber
 * that does not answer, the clock moves to the end of that wait. A test that writes the key moves the
 * clock itself. Returns the function that ends this.
 */
export function passStoreAfter(broker: Broker, time: ManualTime, options: BrokerOptions) {
  const { waiting } = broker.publisher.direct;
  const [add, delivered, storeAll] = [waiting.add, waiting.delivered, waiting.storeAll];
  const deadlines = new Map<object, number>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const watch = (publication: object | undefined, turns: number) => {
    const deadline = deadlines.get(publication!);
    if (deadline !== undefined && turns === 0) {
      time.passAtOnce(Math.max(0, deadline - time.monotonic()));
      deadlines.delete(publication!);
    }
    const [oldest] = deadlines.keys();
    timer = oldest &&
      setTimeout(() => watch(oldest, oldest === publication ? turns - 1 : PATIENT_TURNS), 1);
  };
  if (!options.broker?.includes("store_after")) {
    waiting.add = (publication, waitMs) => {
      deadlines.set(publication, publication.sentAt + waitMs);
      if (timer === undefined) watch(undefined, 0);
      add.call(waiting, publication, waitMs);
    };
    waiting.delivered = (publication) => {
      deadlines.delete(publication);
      delivered.call(waiting, publication);
    };
    waiting.storeAll = () => {
      deadlines.clear();
      storeAll.call(waiting);
    };
  }
  return () => {
    clearTimeout(timer);
    Object.assign(waiting, { add, delivered, storeAll });
  };
}
