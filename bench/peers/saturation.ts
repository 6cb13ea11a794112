/** The highest rate of one connection's stored publishes, beside the newer mosquitto, which stores nothing. */
import { APPEND, load, NEWER_MOSQUITTO, plainSaguin, type Running } from "../support/brokers.ts";
import { alternating, median } from "../support/measure.ts";
import { startMosquitto } from "./contenders.ts";
import type { Comparison, Plan } from "./report.ts";

export async function saturationRows({ rounds, smoke }: Plan): Promise<Comparison[]> {
  await using saguin = await plainSaguin("saguin", { channels: APPEND }).start();
  await using mosquitto = await startMosquitto(NEWER_MOSQUITTO);
  const brokers: Running[] = [saguin, mosquitto];
  const rateOver = (measure: number) => async (broker: Running) => {
    const options = { connections: 1, window: 20, level: 4, warmup: smoke ? 0 : 150, measure };
    return (await load<{ rate: number }>(broker, "load.ts", options)).rate;
  };
  // What runs once a commit is compiled only after some ten thousand of them.
  if (!smoke) await alternating(1, brokers, rateOver(4_000));
  const [ours, theirs] = (await alternating(rounds, brokers, rateOver(smoke ? 30 : 1_400))).map(
    median,
  );
  return [{ what: "Publishes a second, 1 x 20", ours, peer: mosquitto.name, theirs }];
}
