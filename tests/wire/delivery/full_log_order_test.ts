/** A value that is written again, because its copy found the broadcast log full, keeps its place. */
import assert from "node:assert/strict";
import { type PublishEntry, StorageFailure } from "../../../src/storage/contract.ts";
import { durableOn, left, readerOn, taken } from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

/** A publish, or what the provider does with the oldest write that waits. */
type Step = { qos: 0 | 1; code?: number } | "full" | "stored";

const [OWED, UNOWED, REFUSED] = [{ qos: 1 }, { qos: 0 }, { qos: 1, code: 0x97 }] as const;

let topics = 0;

/** Publishes are numbered from 1. What waits after the last step is stored. */
function endsOn(last: number, ...steps: Step[]) {
  return async (house: House) => {
    for (const topic of [`plain/${++topics}`, `values/${topics}`]) {
      const away = await durableOn(house, topic, `$share/g/${topic}`);
      await left(away);
      using writer = await house.client({ clientId: "" });
      const provider = house.providers.get("store")!;
      const { submit } = provider;
      const waiting: PublishEntry[] = [];
      provider.submit = (entry) => void waiting.push(entry);
      let packetId = 0;
      for (const step of steps) {
        if (step === "full") waiting.shift()!.settled(new StorageFailure("full", "no room"));
        else if (step === "stored") submit(waiting.shift()!);
        else {
          const before = waiting.length;
          const payload = `${++packetId}`;
          await writer.publish({ topic, payload, qos: step.qos, retain: true, packetId });
          await until("its write", () => waiting.length > before);
        }
      }
      provider.submit = submit;
      waiting.forEach(submit);
      for (const [i, { qos, code }] of steps.filter((step) => typeof step !== "string").entries()) {
        if (qos > 0) await writer.expectPuback(i + 1, code);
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
