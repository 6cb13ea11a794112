// What the overview shows in place of an empty list of devices.
import { closedNote, PAYLOADS } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { statusFeed } from "../plots.ts";
import { state } from "../state.ts";
import { type List, listSection, pageOf } from "../table.ts";
import { CHANNELS } from "../views/channels.ts";
import { AMQP_QUEUES, QUEUES } from "../views/queues.ts";
import { howToConnect } from "./connect.ts";

const sizeOf = <Row>(list: List<Row>) => pageOf(list).body?.total ?? NaN;
const hasAmqpQueues = () => state.me.amqp && sizeOf(AMQP_QUEUES) > 0;

const seesLists = () => !state.me.lacks.includes("/v1/operations/overview");

export function queuesAndChannels(): Content {
  return seesLists() && [
    sizeOf(QUEUES) > 0 && listSection(QUEUES),
    hasAmqpQueues() && listSection(AMQP_QUEUES),
    // Each queue and its dead letters are channels too.
    sizeOf(CHANNELS) > 2 * sizeOf(QUEUES) && listSection(CHANNELS),
  ];
}

/** A site is new until its queues or channels are used. */
function isNew(): boolean {
  const { body } = pageOf(CHANNELS);
  if (body === undefined || hasAmqpQueues()) return false;
  return body.total === 0 ||
    statusFeed().body?.counters.publishes === 0 && body.rows.every(({ records }) => !records);
}

export function withoutDevices(): Content {
  return [
    queuesAndChannels(),
    state.me.payloads
      ? (!seesLists() || isNew()) && howToConnect()
      : h("p.about", { key: "closed" }, closedNote("Devices are hidden", PAYLOADS)),
  ];
}
