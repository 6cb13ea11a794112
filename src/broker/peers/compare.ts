/**
 * Answers the queries of a bridge on another saguin broker. The bridge uses them to find the topics
 * whose stored values differ between the two brokers.
 */
import { systemClock, toMilliseconds } from "../../platform/time/clock.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { type Message, recordSize } from "../../storage/record.ts";
import { filterFault, topicFault } from "../../topics/filter.ts";
import { templateFault, TopicMapping } from "../../topics/template.ts";
import { correctedReceiptMs } from "../first_receipt.ts";
import type { Refusal } from "../refusals/reason.ts";
import { ID_HEADER, publishedHeaders, remainingExpiry } from "../session/delivery.ts";
import type { Session } from "../session/session.ts";
import {
  addToSums,
  bucketOf,
  type ComparedSet,
  COMPARISON_TOPIC,
  type ComparisonAnswer,
  type ComparisonQuery,
  type CopiedValue,
  deflatedJson,
  inflatedJson,
  MOST_BUCKETS,
  MOST_QUERY_TOPICS,
  type TopicVersion,
  type TwoWayTerms,
} from "./comparison.ts";
import type { ClockRuns } from "./clock_runs.ts";
import type { TwoWayLinks } from "./two_way.ts";
import type { KnownReports } from "./reports.ts";
import type { TopicValues } from "./values.ts";
import {
  type ControlDependencies,
  type ControlRequest,
  refusal,
  reply,
} from "../control/request.ts";
import type { Gateways } from "./gateways/gateways.ts";
import type { ReceivedStreams } from "./progress.ts";
import { areClaims } from "./progress_format.ts";

const QUERY_BYTES = 128 * 1024;
const ANSWER_BYTES = 512 * 1024;
/** The approximate size of one topic's entry in an answer, without the topic name. */
const VERSION_BYTES = 100;
const UNREAD_BYTES = 8 * 1024 * 1024;
const SMALLEST_PART_BYTES = 64;

type ComparisonDependencies = Pick<ControlDependencies, "context" | "routes"> & {
  readonly reports: KnownReports;
  readonly clockRuns: ClockRuns;
  readonly streams: ReceivedStreams;
  readonly gateways: Gateways;
};
type AnswerBody = Omit<ComparisonAnswer, "now">;
type NumberedQuery = ComparisonQuery & TwoWayTerms & {
  readonly id: number;
  readonly partBytes: number;
};

export async function compare(
  deps: ComparisonDependencies,
  values: TopicValues,
  twoWay: TwoWayLinks,
  request: ControlRequest,
): Promise<Refusal | undefined> {
  const asked = queryIn(request.publish.payload);
  if (asked === undefined) return refusal("the payload is not a query of a saguin bridge");
  if (request.link.buffered > UNREAD_BYTES) return refusal("earlier answers are still unread");
  if (asked.both) twoWay.open(request.session, request.link, asked.both);
  const link = twoWay.of(request.session.clientId);
  if (link?.link === request.link) link.aheadMs = asked.aheadMs ?? link.aheadMs;
  await values.deletions.start();
  const body = await new Comparison(deps, values, request.session).answer(asked, request)
    .catch((error) => {
      if (error instanceof StorageFailure) return { error: "its storage cannot be read" };
      throw error;
    });
  const now = toMilliseconds(deps.context.clock.wall());
  const bytes = deflatedJson({ ...body, now, steppedMs: systemClock.steppedMs || undefined });
  for (let at = 0; at < bytes.length; at += asked.partBytes) {
    const part = bytes.subarray(at, at + asked.partBytes);
    const payload = new Uint8Array(2 + part.length);
    payload.set([asked.id, Number(at + part.length < bytes.length)]);
    payload.set(part, 2);
    reply(request, { topic: COMPARISON_TOPIC, payload, correlationData: undefined });
  }
  return undefined;
}

function queryIn(payload: Uint8Array): NumberedQuery | undefined {
  let asked: NumberedQuery | null;
  try {
    asked = inflatedJson(payload, QUERY_BYTES) as NumberedQuery | null;
  } catch {
    return undefined;
  }
  if (!asked || !Number.isInteger(asked.id) || !Number.isInteger(asked.partBytes)) return undefined;
  if (!Array.isArray(asked.both ?? []) || !Number.isInteger(asked.aheadMs ?? 0)) return undefined;
  return asked.partBytes >= SMALLEST_PART_BYTES && isValid(asked) ? asked : undefined;
}

function isValid(asked: ComparisonQuery): boolean {
  if (asked.ask === "progress") return areClaims(asked.claims);
  if (asked.ask === "look" || asked.ask === "read") {
    return Array.isArray(asked.topics) && asked.topics.length <= MOST_QUERY_TOPICS &&
      asked.topics.every((topic) => typeof topic === "string" && topicFault(topic) === undefined);
  }
  if (asked.ask !== "sums" && !(asked.ask === "list" && Array.isArray(asked.buckets))) return false;
  const { filter, template, buckets } = asked.set ?? {};
  return typeof filter === "string" && filterFault(filter) === undefined &&
    (template === undefined ||
      (typeof template === "string" && !templateFault(filter, template))) &&
    Number.isInteger(buckets) && buckets >= 1 && buckets <= MOST_BUCKETS;
}

/** The answer covers only the values that the ACL lets the bridge see. */
class Comparison {
  constructor(
    private readonly deps: ComparisonDependencies,
    private readonly values: TopicValues,
    private readonly session: Session,
  ) {}

  answer(asked: ComparisonQuery, request: ControlRequest): Promise<AnswerBody> {
    switch (asked.ask) {
      case "progress":
        this.deps.gateways.claimed(request.session.clientId, request.link, asked.claims);
        return this.deps.streams.open(request, asked.claims).then((verdicts) => ({ verdicts }));
      case "sums":
        return this.#sums(asked.set);
      case "list":
        return this.#list(asked.set, new Set(asked.buckets));
      case "look":
        return this.#look(asked.topics);
      case "read":
        return this.#read(asked.topics);
    }
  }

  async *#selected({ filter, template, own }: ComparedSet, deletions: boolean) {
    const mapping = new TopicMapping(filter, template);
    for await (const value of this.values.scan(filter, deletions)) {
      if (this.session.link === undefined) return;
      const topic = mapping.map(value.topic);
      if (topic === undefined || !(own ? this.#isOwn(value) : this.#mayRead(value.topic))) continue;
      yield [topic, value] as const;
    }
  }

  async #sums(set: ComparedSet): Promise<AnswerBody> {
    const sums = new Uint32Array(set.buckets);
    let count = 0;
    for await (const [topic, value] of this.#selected(set, false)) {
      addToSums(sums, topic, value);
      count++;
    }
    return { sums: [...sums], count };
  }

  async #list(set: ComparedSet, buckets: ReadonlySet<number>): Promise<AnswerBody> {
    const versions: TopicVersion[] = [];
    let bytes = 0;
    for await (const [mapped, value] of this.#selected(set, true)) {
      if (!buckets.has(bucketOf(mapped, set.buckets))) continue;
      const { topic } = value;
      if ((bytes += topic.length + VERSION_BYTES) > ANSWER_BYTES) return {};
      versions.push(await this.#describe(topic, value));
    }
    return { versions };
  }

  async #look(topics: readonly string[]): Promise<AnswerBody> {
    const versions: TopicVersion[] = [];
    if (topics.length === 0) return { versions, setbacks: this.deps.reports.setbacks };
    for (const topic of topics) {
      const value = await this.values.get(topic);
      const visible = this.#mayRead(topic) ||
        (value === undefined ? this.#mayPublish(topic) : this.#isOwn(value));
      versions.push(visible ? await this.#describe(topic, value) : { topic, kind: "none" });
    }
    return { versions };
  }

  async #read(topics: readonly string[]): Promise<AnswerBody> {
    const values: (CopiedValue | null)[] = [];
    let bytes = 0;
    for (const topic of topics) {
      const value = this.#mayRead(topic) ? await this.values.get(topic) : undefined;
      values.push(
        value === undefined ? null : await this.#copyOf(value),
      );
      if (value !== undefined && (bytes += recordSize(value)) > ANSWER_BYTES) break;
    }
    return { values };
  }

  async #copyOf(value: Message): Promise<CopiedValue> {
    const { topic, qos, retain, messageId, properties: { correlationData, ...properties } } = value;
    const messageExpiry = remainingExpiry(value, this.deps.context.clock.wall());
    const { headers } = publishedHeaders(value.headers);
    const { version, past } = await this.#describe(topic, value);
    const receivedMs = correctedReceiptMs(value);
    return {
      topic,
      payload: value.payload.toBase64(),
      qos,
      retain,
      properties: { ...properties, messageExpiry },
      correlationData: correlationData?.toBase64(),
      headers: messageId === "" ? headers : [[ID_HEADER, messageId], ...headers],
      version: version!,
      correctedMs: receivedMs && receivedMs + this.deps.clockRuns.correction(value.timestamp),
      past,
    };
  }

  async #describe(topic: string, value: Message | undefined): Promise<TopicVersion> {
    const { reports } = this.deps;
    const had = reports.past(await reports.read(topic), value, this.session.clientId);
    const past = this.#mayRead(topic) ? had : had.filter(({ direct }) => direct);
    const version = value &&
      { ...reports.versionOf(value, this.#isOwn(value)), bytes: value.payload.length };
    return { topic, kind: this.values.kindOf(topic), version, past };
  }

  #isOwn(value: Message): boolean {
    return value.clientId === this.session.clientId && this.#mayPublish(value.topic);
  }

  #mayRead(topic: string): boolean {
    const { session, deps: { routes } } = this;
    return session.access?.rules.maySubscribe(topic) !== false &&
      session.mayRead(topic, routes.holder(topic)?.name);
  }

  #mayPublish(topic: string): boolean {
    const channel = this.deps.routes.holder(topic)?.name;
    return this.session.access?.rules.mayPublish(topic, channel, false) !== false;
  }
}
