/** A webhook that takes channels and kept broadcasts. With an ACL file, the guest has one too. */
import { within } from "../clients/mqtt_reader.ts";
import { WebhookReceiver } from "../clients/webhook_receiver.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";
import { GUEST, guestTerms } from "./acl.ts";
import { outboundAreas } from "./bridge.ts";
import { logbook } from "./logbook.ts";

const GUESTS_HOOK = `${GUEST}-hook`;

const receivers = new WeakMap<Run, WebhookReceiver[]>();

function areasOf(run: Run): Area[] {
  return [logbook, ...outboundAreas(run)];
}

function addWebhook(run: Run, name: string, keys = {}): WebhookReceiver {
  const receiver = run.cleanup.use(new WebhookReceiver(run, name));
  run.set(`bridges.${name}`, {
    peer: `http://127.0.0.1:${receiver.port}/records`,
    retry_min: "50ms",
    retry_max: "200ms",
    topics: areasOf(run).map(({ name, kind }) => ({
      direction: "out",
      filter: `${name}/#`,
      ...kind === "broadcast" ? { keep: "64MiB" } : {},
    })),
    ...keys,
  });
  return receiver;
}

export const webhooks: Feature = {
  name: "webhooks",
  configure(run) {
    const guests = run.has("acl") ? [addWebhook(run, GUESTS_HOOK, { local_user: GUEST })] : [];
    receivers.set(run, [addWebhook(run, "hook"), ...guests]);
  },
  async start(run) {
    const areas = areasOf(run);
    for (const receiver of receivers.get(run)!) {
      const { name } = receiver;
      receiver.destination = run.ledger.destination({
        ...name === GUESTS_HOOK
          ? guestTerms(run, name, areas)
          : { name, takes: within(areas), ordered: true },
        once: false,
        dropMetric: "saguin_bridge_unsent_total",
      });
      await run.addConsumer(receiver);
    }
  },
};
