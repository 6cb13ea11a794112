/**
 * Readers of `append` channels over HTTP: a stream of each whole channel, one with a filter, one of
 * the guest, and pages whose cursor is kept from one settling to the next.
 */
import { within } from "../clients/mqtt_reader.ts";
import { EventStreamReader, pageReader } from "../clients/record_readers.ts";
import type { Terms } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import { GUEST, guestTerms } from "./acl.ts";
import { logbook } from "./logbook.ts";

export const eventStreams: Feature = {
  name: "event streams",
  async start(run) {
    const { ledger } = run;
    const destination = (name: string, takes: Terms["takes"]) =>
      ledger.destination({ name, takes, ordered: true, once: true });
    const areas = [logbook, ...run.areasOf("append")];
    for (const area of areas) {
      const whole = destination(`${area.name}-stream`, within([area]));
      await run.addConsumer(new EventStreamReader(run, { channel: area.name, destination: whole }));
    }
    const area = areas.at(-1)!;
    const channel = area.name;
    const filtered = destination(
      "filtered-stream",
      ({ stream }) => stream.area === area && stream.qos === 2,
    );
    const filter = `${channel}/+/q2/#`;
    await run.addConsumer(new EventStreamReader(run, { channel, filter, destination: filtered }));
    const pages = destination("pages", within([area]));
    run.hooks.poll.push(pageReader(run, { channel, destination: pages }));
    if (!run.has("acl")) return;
    // A cursor never goes back, so the order holds even where a denied topic is allowed again.
    const terms = { ...guestTerms(run, `${GUEST}-stream`, [area]), ordered: true };
    await run.addConsumer(
      new EventStreamReader(run, { channel, user: GUEST, destination: ledger.destination(terms) }),
    );
  },
};
