import { closedNote, PAYLOADS } from "../closed.ts";
import { type Action, actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { bytes, exact, type Payload, payloadText, rate, some } from "../figures.ts";
import { ONE_PAYLOAD, payloadView } from "../payload.ts";
import { plotSection } from "../plots.ts";
import { feed, phone, place, type Query, state, withQuery } from "../state.ts";
import { ago, figure, type List, type ListPage, listSection, trail, words } from "../table.ts";

function queueLink(kind: string, name: string, text = name): Content {
  return h("a.name", { href: withQuery("#queues", { [kind]: name }), title: text }, text);
}

/** Formats the name by which the routes know an AMQP queue or exchange of any virtual host. */
function amqpName(unique: string): string {
  const [, vhost, name] = /^amq\.vhost\/([^/]+)\/(.*)$/s.exec(unique) ?? [];
  if (vhost === undefined) return unique;
  return `${name} (${vhost.replaceAll("%2F", "/").replaceAll("%25", "%")})`;
}

interface QueueRow {
  readonly channel: string;
  readonly filter: string;
  readonly per_second: number;
  readonly depth: number;
  readonly inflight: number;
  readonly workers: number;
  readonly acknowledged: number;
  readonly returned: number;
  readonly redelivered: number;
  readonly open_dead_letters: number;
}

export const QUEUES: List<QueueRow> = {
  id: "queues",
  title: "Queues",
  route: "overview/queues",
  key: (row) => row.channel,
  link: (row) => queueLink("queue", row.channel),
  empty: "No queue channel is configured.",
  columns: [
    words("channel", "Queue"),
    words("filter", "Topics"),
    figure("per_second", "Publishes per second", { as: rate }),
    figure("depth", "Jobs", {
      on: "phone",
      tone: (row) => row.depth > 0 && row.workers === 0 && "warn",
    }),
    figure("inflight", "In progress"),
    figure("workers", "Workers"),
    figure("acknowledged", "Done"),
    figure("returned", "Returned"),
    figure("redelivered", "Timed out"),
    figure("open_dead_letters", "Dead letters", {
      on: "phone",
      tone: (row) => row.open_dead_letters > 0 && "warn",
    }),
  ],
};

interface AmqpQueueRow {
  readonly queue: string;
  readonly vhost: string;
  readonly name: string;
  readonly ready: number;
  readonly unacked: number;
  readonly consumers: number;
  readonly dropped: number;
  readonly missed: number;
  readonly stored: boolean;
}

export const AMQP_QUEUES: List<AmqpQueueRow> = {
  id: "amqp",
  title: "AMQP queues",
  route: "overview/amqp-queues",
  key: (row) => row.queue,
  link: (row) => queueLink("amqp", row.queue, phone.matches ? amqpName(row.queue) : row.name),
  empty: "No client has declared a queue.",
  columns: [
    words("name", "Queue"),
    words("vhost", "Virtual host", {
      show: (row) => row.vhost || h("span.quiet", null, "default"),
    }),
    words(undefined, "Kept", {
      width: "narrow",
      show: (row) => row.stored ? "stored" : "not stored",
    }),
    figure("ready", "Ready", {
      on: "phone",
      tone: (row) => row.ready > 0 && row.consumers === 0 && "warn",
    }),
    figure("unacked", "In progress"),
    figure("consumers", "Consumers", { on: "phone" }),
    figure("dropped", "Dropped at its limit", { tone: (row) => row.dropped > 0 && "warn" }),
    figure("missed", "Missed", { tone: (row) => row.missed > 0 && "warn" }),
  ],
};

interface SuspendedRow {
  readonly id: string;
  readonly destination: string;
  readonly destination_type: string;
  readonly exchange: string;
  readonly routing_key: string;
}

const SUSPENDED_BINDINGS: List<SuspendedRow> = {
  id: "suspended",
  title: "Suspended AMQP bindings",
  route: "overview/amqp-suspended-bindings",
  key: (row) => row.id,
  about: "These bindings route nothing, because their user was removed or lost the permission. " +
    "To restore one, bind it again as a user who has the permission.",
  empty: "No binding is suspended.",
  columns: [
    words("destination", "Destination", { show: (row) => amqpName(row.destination) }),
    words("destination_type", "Kind", { width: "narrow" }),
    words("exchange", "From exchange", { on: "phone", show: (row) => amqpName(row.exchange) }),
    words("routing_key", "Routing key"),
  ],
};

/** Draws the list of suspended bindings, but only if there are any, which is rare. */
function suspendedSection(): Content {
  const { body } = feed<ListPage<SuspendedRow>>("suspended-count", SUSPENDED_BINDINGS.route);
  return !!body?.total && listSection(SUSPENDED_BINDINGS);
}

interface MessageRow extends Payload {
  readonly properties?: object;
  readonly topic: string;
  readonly state: string;
  readonly by: string;
  readonly at: string;
  readonly id: number;
  readonly attempts: number;
  readonly bytes: number;
}

/** The texts and actions of one kind of listed messages, such as dead letters. */
interface MessageKind {
  readonly id: string;
  readonly title: string;
  readonly noun: string;
  readonly labels: { topic?: string; state: string; by?: string; at: string };
  readonly retry?: Pick<Action, "name" | "consequence">;
  readonly purge: Pick<Action, "name" | "consequence">;
}

function wholeMessage(route: string, query: Query, row: MessageRow): Content {
  if (!state.me.queue_payloads) {
    return h("p.about", null, closedNote("The payload is hidden", PAYLOADS));
  }
  const asked = withQuery(route, { ...query, id: row.id });
  const whole = feed<ListPage<MessageRow>>(asked, asked, ONE_PAYLOAD).body?.rows[0] ??
    row;
  const properties = Object.entries(whole.properties ?? {}).map(([name, value]) =>
    `${name}: ${JSON.stringify(value)}`
  );
  return [
    h("h3", null, "Payload"),
    payloadView(whole, payloadText),
    properties.length > 0 && [h("h3", null, "Properties"), h("pre", null, properties.join("\n"))],
  ];
}

/**
 * Returns the action buttons for one message, or for all `total` messages if `row` is undefined.
 */
function messageButtons(
  { noun, retry, purge }: MessageKind,
  queue: string,
  row?: MessageRow,
  total?: number,
): Content {
  const body = row ? { queue, id: row.id } : { queue, all: true };
  const one = row && `${noun} ${row.id} (${row.topic}) of ${amqpName(queue)}`;
  return [
    retry && row?.state !== "waiting" && actionButton({
      ...retry,
      body,
      label: row ? "Retry" : "Retry all",
      question: `Retry ${one ?? `all dead letters of ${amqpName(queue)}`}?`,
      done: (count) => `Retried ${some(count, "dead letter")}.`,
    }),
    row?.state !== "leased" && actionButton({
      ...purge,
      body,
      danger: true,
      label: row ? "Delete" : "Purge",
      question: row
        ? `Delete ${one}?`
        : `Purge all ${noun}s of ${amqpName(queue)} (${exact(total)} now)?`,
      done: (count) => `Deleted ${some(count, noun)}.`,
    }),
  ];
}

function messageSection(kind: MessageKind, queue: string, route: string, query: Query): Content {
  const { id, title, noun, labels } = kind;
  return listSection<MessageRow>({
    id,
    title,
    route,
    query,
    key: (row) => row.id,
    empty: `There is no ${noun}.`,
    hint: state.me.queue_payloads ? "Topic, reason or payload" : "Topic or reason",
    columns: [
      words("topic", labels.topic ?? "Topic"),
      figure("id", "Number", { as: exact, on: "details" }),
      words("state", labels.state, {
        on: "phone",
        show: (row) =>
          row.state.replaceAll("_", " ") + (row.by && ` ${labels.by} ${amqpName(row.by)}`),
      }),
      ...state.me.queue_payloads
        ? [
          words<MessageRow>(undefined, "Payload", {
            kind: "payload",
            width: "wide",
            show: payloadText,
          }),
        ]
        : [],
      figure("bytes", "Size", { as: bytes, on: "details" }),
      figure("attempts", "Attempts"),
      figure("at", labels.at, { as: ago }),
    ],
    more: (row) => wholeMessage(route, query, row),
    actions: (row) => messageButtons(kind, queue, row),
    // The broker refuses to retry a message that is no dead letter.
    all: (total, rows) => {
      const retry = rows.every((row) => row.state !== "waiting") ? kind.retry : undefined;
      return messageButtons({ ...kind, retry }, queue, undefined, total);
    },
  });
}

const DEAD_LETTERS: MessageKind = {
  id: "letters",
  title: "Dead letters",
  noun: "dead letter",
  labels: { state: "Reason", at: "Failed" },
  retry: {
    name: "retry-dead-letters",
    consequence:
      "A dead letter becomes a new job at the end of the queue, and its attempts are reset.",
  },
  purge: {
    name: "purge-dead-letters",
    consequence: "This cannot be undone. No reader gets a deleted dead letter.",
  },
};

const JOBS: MessageKind = {
  id: "jobs",
  title: "Jobs",
  noun: "job",
  labels: { state: "State", by: "to", at: "Published" },
  purge: {
    name: "purge-jobs",
    consequence:
      "This cannot be undone, and leaves no dead letter. A job that a worker holds stays.",
  },
};

const AMQP_MESSAGES: MessageKind = {
  id: "messages",
  title: "Ready messages",
  noun: "message",
  labels: { topic: "Routing key", state: "State or reason", by: "in", at: "Failed" },
  retry: {
    name: "retry-amqp",
    consequence: "A dead letter moves back to the queue that it failed in last.",
  },
  purge: {
    name: "purge-amqp",
    consequence: "This cannot be undone. A message that a consumer holds stays.",
  },
};

export function queuesView(): Content {
  const { queue, amqp } = Object.fromEntries(place().query);
  const heading = trail("Queues", amqp ? amqpName(amqp) : queue);
  if (amqp) return [heading, messageSection(AMQP_MESSAGES, amqp, "amqp-messages", { queue: amqp })];
  if (queue) {
    const route = `queues/${encodeURIComponent(queue)}`;
    return [
      heading,
      messageSection(DEAD_LETTERS, queue, route, { list: "dead-letters" }),
      messageSection(JOBS, queue, route, { list: "jobs" }),
    ];
  }
  return [
    listSection(QUEUES),
    state.me.amqp && suspendedSection(),
    state.me.amqp && listSection(AMQP_QUEUES),
    plotSection(["jobs", "dead_letters", "amqp_ready"]),
  ];
}
