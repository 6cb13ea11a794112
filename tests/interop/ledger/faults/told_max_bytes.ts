/** An abandoned queue and a channel fill `max_bytes`. Only a loss that an alert has counted is excused. */
import { WireClient } from "../../../support/wire.ts";
import { SESSION_DROPS } from "../clients/mqtt_reader.ts";
import { sendPictures } from "../features/abandoned.ts";
import type { Fault } from "../plan.ts";
import type { Run } from "../run.ts";
import { configureBallast, fillWithBallast } from "./ballast.ts";

const KEY = "broker.storage.providers.store.max_bytes";
const ALERT = "$SYS/alerts/broker/subscriber_loss/process";

export const toldMaxBytes: Fault = {
  name: "max_bytes",
  configure: configureBallast,
  async strike(run) {
    const { ledger } = run;
    await run.stop();
    run.set(KEY, "12MiB");
    await run.start();
    using phone = await WireClient.connected(run.place.port);
    await phone.subscribe({ subscriptions: [{ filter: ALERT }] });
    await phone.expectSuback(1, [0]);
    const first = ledger.messages.length;
    await sendPictures(run, 260);
    for (const picture of ledger.messages.slice(first)) picture.underBound = true;
    ledger.refusing = ledger.atMaxBytes = true;
    await run.traffic(40, 3_000);
    await fillWithBallast(run);
    await run.traffic(60, 3_000);
    await run.traffic(40);
    await phone.next(60_000);
    ledger.atMaxBytes = false;
    await run.stop();
    run.set(KEY, undefined);
    await run.start();
  },
};

/** Follows the faults that make the abandoned session lose messages, while their alert lasts. */
export const alertIsRead: Fault = {
  name: "the alert's number is read",
  async strike(run) {
    run.ledger.counted.set(SESSION_DROPS, await countedByAlert(run));
  },
};

/** The alert is not repeated for each loss, so its current number is on the page. */
async function countedByAlert(run: Run): Promise<number> {
  const answer = await run.askOperations("/v1/operations/overview/status");
  const { text } = (await answer.json()).problems.find(({ kind }) => kind === "subscriber_loss");
  run.ledger.step(text);
  return text.matchAll(/([\d,]+) messages? to (?:full storage|a lack of disk space)/g)
    .reduce((sum, [, count]) => sum + Number(count.replaceAll(",", "")), 0);
}
