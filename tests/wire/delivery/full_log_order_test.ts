/** A value that is written again, because its copy found the broadcast log full, keeps its place. */
import assert from "node:assert/strict";
import { type PublishEntry, StorageFailure } from "../../../src/storage/contract.ts";
import { NO_PROPERTIES } from "../../../src/storage/record.ts";
import { durableOn, left, readerOn, taken } from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

/** A publish that awaits no answer, or what the provider does with the oldest write that waits. */
type Step = { qos: 0 | 1; code?: number } | "full" | "stored";

const [OWED, UNOWED, REFUSED] = [{ qos: 1 }, { qos: 0 }, { qos: 1, code: 0x97 }] as const;

let topics = 0;

/** Publishes are numbered from 1. What waits after the last step is stored. */
function endsOn(last: number, ...steps: Step[]) {
  return async (house: House) => {
    for (const topic of [`plain/${++topics}`, `values/${topics}`]) {
      const away = await durableOn(house, topic, `$share/g/${topic}`);
      await left(away);
      const codes: Promise<number>[] = [];
      const provider = house.providers.get("store")!;
      const { submit } = provider;
      const waiting: PublishEntry[] = [];
      provider.submit = (entry) => void waiting.push(entry);
      for (const step of steps) {
        if (step === "full") waiting.shift()!.settled(new StorageFailure("full", "no room"));
        else if (step === "stored") submit(waiting.shift()!);
        else {
          const before = waiting.length;
          const payload = new TextEncoder().encode(`${codes.length + 1}`);
          const request = {
            topic,
            payload,
            qos: step.qos,
            retain: true,
            properties: NO_PROPERTIES,
          };
          const { promise, resolve } = Promise.withResolvers<number>();
          const answered = (_token, refusal) => resolve(refusal?.code ?? 0);
          house.broker.publisher.publish(request, "", { unconfirmed: true, answered }, 0);
          codes.push(promise);
          await until("its write", () => waiting.length > before);
        }
      }
      provider.submit = submit;
      waiting.forEach(submit);
      for (const [i, { qos, code }] of steps.filter((step) => typeof step !== "string").entries()) {
        if (qos > 0) assert.equal(await codes[i], code ?? 0);
      }
      using reader = await readerOn(house, "", topic);
      assert.ok((await taken(reader, topic, `${last}`)).retain);
    }
  };
}

rules(
  "values and a full log",
  { channels: "values:\n  type: latest" },
  {
    "a later value with room for its copy stays": endsOn(2, OWED, OWED, "full"),
    "a later value without a copy stays": endsOn(2, OWED, UNOWED, "full"),
    "two that found no room keep their order": endsOn(2, OWED, OWED, "full", "full"),
    "a value is stored if the later one is not": endsOn(1, OWED, UNOWED, "full", "full"),
    "one that comes meanwhile stays": endsOn(3, OWED, OWED, "full", OWED, "full", "stored"),
    "a value does not wait for ever behind others that are refused": endsOn(
      4,
      REFUSED,
      UNOWED,
      "full",
      REFUSED,
      OWED,
      "full",
      "full",
    ),
  },
);
