/**
 * Converts Sparkplug B payloads to JSON documents, one for each table row. A message normally gives
 * one document. If it has historical values, or several values of one metric, these go into extra
 * documents with their own timestamps.
 */
import {
  type Decoded,
  MOST_ROWS,
  type PayloadFault,
  TOO_MANY_ROWS,
  TooManyRows,
  withinLimits,
} from "./decoded.ts";
import { INVALID } from "./invalid_values.ts";
import { jsonText, serialised, type SerialisedJson } from "./json_text.ts";
import type { Births } from "./sparkplug_births.ts";
import { Declarations, packDeclarations } from "./sparkplug_declarations.ts";
import { OUTDATED, OVERTAKEN } from "./sparkplug_marks.ts";
import {
  contentOf,
  MetricPath,
  type MetricSample,
  type MetricValues,
  type RowContent,
  rowsOf,
  setValue,
} from "./sparkplug_rows.ts";
import { decodePayload, type Payload, type SparkplugMetric } from "./sparkplug_schema.ts";
import { readSparkplugTopic } from "./sparkplug_topic.ts";
import {
  bdSeqOf,
  compact,
  isBad,
  mayBeNegative,
  propertiesOf,
  valueOf,
} from "./sparkplug_values.ts";

const WHO_ASKS =
  "Your Sparkplug host application can ask, or the broker with broker.mqtt.sparkplug.request_rebirth: true.";

const REBIRTH =
  "Let the route's filter match the birth messages, and ask the node for a rebirth. " + WHO_ASKS;

const UNKNOWN_ALIAS: PayloadFault = {
  kind: "unknown_alias",
  lost: true,
  reason: "no Sparkplug birth gives the name of an alias",
  fix: REBIRTH,
  setting: null,
  needsBirth: true,
};

const MISSED_BIRTH: PayloadFault = {
  kind: "missed_birth",
  lost: false,
  reason:
    "a Sparkplug birth was missed: data came after a death, and has the names of the old birth",
  fix: `Ask the node for a rebirth. ${WHO_ASKS} ` +
    "If a bridge brings the messages, give its rule a size in keep.",
  setting: null,
  needsBirth: true,
};

const UNKNOWN_SIGN: PayloadFault = {
  kind: "unknown_sign",
  lost: false,
  reason: "no Sparkplug birth gives the type of an integer, which may be negative",
  fix: REBIRTH,
  setting: null,
};

const NO_MEMBERS = serialised({});

/** A caller that only looks at samples need not follow deaths. */
type KnownBirths =
  & Pick<Births, "remember" | "of">
  & Partial<Pick<Births, "runOf" | "died" | "isOvertaken" | "usedAlias">>;

/** Remembers births in memory only, for decoding a few messages outside any table. */
export function unstoredBirths(): KnownBirths {
  const declared = new Map<string, Declarations>();
  return {
    of: (sender) => declared.get(sender),
    remember: (topic, packed) =>
      void declared.set(readSparkplugTopic(topic).sender, Declarations.unpack(packed)),
  };
}

type ValueKeys = readonly ("metrics" | "commands")[];

/**
 * Decodes a Sparkplug B payload into JSON. If it is a birth message, also caches it in `births`.
 *
 * Measured values go under the JSON key `metrics`. The values of a command go under `commands`, so
 * that nobody mistakes them for measured values.
 * @param onlyCommands true to put a command's values under both keys. Use it for an SQL table that
 *   stores only commands, where no such mistake is possible.
 * @throws Error if the payload is not Sparkplug B
 * @throws TooManyRows if even a single row would be too large
 */
export function decodeSparkplug(
  bytes: Uint8Array,
  topic: string,
  births: KnownBirths,
  onlyCommands = false,
  isLateWill = false,
): Decoded {
  // The STATE message of a host application is already JSON.
  if (/(^|\/)spBv1\.0\/STATE\/[^/]+$/.test(topic)) {
    return { docs: [new TextDecoder().decode(bytes)] };
  }
  const payload = decodePayload(bytes);
  const { timestamp, seq, metrics } = payload;
  const { kind, sender, node } = readSparkplugTopic(topic);
  const isDeath = kind === "DEATH";
  if (
    metrics.length === 0 && (timestamp ?? seq) === undefined && !(isDeath && bytes.length === 0)
  ) {
    throw new Error("it has no field of Sparkplug");
  }
  // A device has no bdSeq, so a metric of that name is one of its own.
  const bdSeq = (birth?: Declarations) => sender === node ? bdSeqOf(metrics, birth) : undefined;
  const run = seq === undefined || kind === "CMD"
    ? undefined
    : births.runOf?.(node, Number(seq), Number(timestamp ?? 0));
  const hasOrder = sender !== node && timestamp !== undefined && seq !== undefined;
  const order = hasOrder ? { at: Number(timestamp), seq: Number(seq), run } : undefined;
  if (kind === "BIRTH") births.remember(topic, packDeclarations(metrics), bdSeq(), order);
  const reader = new MetricReader(() => births.of(node), kind !== "CMD");
  const birth = births.of(sender);
  const isOutdated = isDeath &&
    births.died?.(sender, bdSeq(birth), order, isLateWill && sender === node) === false;
  const isOvertaken = kind === "DATA" && sender !== node && births.isOvertaken?.(sender, order);
  const mark = isOutdated ? OUTDATED : isOvertaken ? OVERTAKEN : undefined;
  const details = serialised(metrics.map((metric) => reader.read(metric, birth, timestamp)));
  const { samples, values, invalid } = reader;
  // A node that has just sent a birth or a death has no better birth to give.
  const faults = [...reader.faults.values()]
    .map((fault) => fault.needsBirth && kind !== "DATA" ? { ...fault, needsBirth: false } : fault);
  if (
    kind === "DATA" && !isOvertaken && reader.byAlias !== undefined && births.usedAlias?.(sender)
  ) {
    faults.push({ ...MISSED_BIRTH, example: reader.byAlias });
  }
  const facts = isDeath
    ? { faults, isDeath, isOutdated }
    : { faults, isWritten: true, isOvertaken };
  const commandKeys: ValueKeys = onlyCommands ? ["metrics", "commands"] : ["commands"];
  const keys: ValueKeys = kind === "CMD" ? commandKeys : ["metrics"];
  const document = (content: RowContent, isFirst: boolean) =>
    documentOf(payload, content, isFirst, keys, mark);
  const whole = () => document({ timestamp, values, invalid, details }, true);
  if (kind === "CMD") return { docs: [], others: [whole()] };
  if (!reader.needsRows) return { ...facts, docs: [whole()] };
  try {
    if (samples === undefined) throw new TooManyRows();
    const rows = rowsOf(samples, timestamp);
    const docs = rows.values().map((row, i) => document(contentOf(row), i === 0));
    return { ...facts, docs: withinLimits(docs, topic) };
  } catch (error) {
    if (!(error instanceof TooManyRows)) throw error;
    return { ...facts, docs: [whole()], faults: [...faults, TOO_MANY_ROWS] };
  }
}

/**
 * Collects the values of one message. If a metric has no name or type, the reader looks them up in
 * the sender's birth message.
 */
class MetricReader {
  /** Undefined once a single metric has more values than a message may have rows. */
  samples: MetricSample[] | undefined = [];
  /** The last value of each metric. */
  readonly values: MetricValues = new Map();
  readonly invalid: MetricValues = new Map();
  /** False if all values belong in a single row with the message's timestamp. */
  needsRows = false;
  /** One example of each kind of fault. */
  readonly faults = new Map<string, PayloadFault>();
  /** Describes the first value whose name came from the birth. */
  byAlias: string | undefined;
  readonly #root = new MetricPath();

  /**
   * @param nodeBirth returns the edge node's birth, which has the template definitions
   * @param isMeasured false for a command, whose values have no quality
   */
  constructor(
    private readonly nodeBirth: () => Declarations | undefined,
    private readonly isMeasured: boolean,
  ) {}

  /** Returns the metric's entry for `details`. */
  read(
    metric: SparkplugMetric,
    birth: Declarations | undefined,
    timestamp: string | undefined,
  ): SerialisedJson {
    const first = this.samples?.length ?? 0;
    const { details, value } = this.#read(metric, [birth], {
      path: this.#root,
      timestamp,
      historical: false,
      badFrom: undefined,
    });
    details.value = value;
    const text = serialised(details);
    if (this.samples === undefined) return text;
    this.samples[first].details = text;
    for (const member of this.samples.slice(first + 1)) member.first = this.samples[first];
    return text;
  }

  #add(sample: MetricSample): void {
    setValue(this, sample);
    const count = ++sample.path.count;
    this.needsRows ||= sample.historical || count > 1;
    if (count > MOST_ROWS) this.samples = undefined;
    this.samples?.push(sample);
  }

  /**
   * @param declarations where to look up a name or type that the metric omits, in order of
   *   preference
   */
  #read(
    metric: SparkplugMetric,
    declarations: readonly (Declarations | undefined)[],
    parent: Omit<MetricSample, "value">,
  ): { name: string; value: unknown; details: Record<string, unknown> } {
    const { alias, template } = metric;
    const properties = metric.properties && propertiesOf(metric.properties);
    const declared = declarations.map((each) => each?.find(metric));
    const known = metric.name || declared.find(Boolean)?.name;
    const name = known ?? `alias ${alias}`;
    const datatype = metric.datatype || declared.find((each) => each?.datatype)?.datatype;
    const path = parent.path.child(name);
    const sample = {
      path,
      // Some nodes write 0 for a metric that has no time of its own.
      timestamp: metric.timestamp === "0" ? parent.timestamp : metric.timestamp ?? parent.timestamp,
      historical: metric.historical || parent.historical,
      badFrom: parent.badFrom ?? (this.isMeasured && isBad(properties) ? path : undefined),
      value: undefined as unknown,
      details: undefined,
    };
    if (known !== undefined && !metric.name) this.byAlias ??= `alias ${alias} was read as ${name}`;
    if (known === undefined) this.#fault(UNKNOWN_ALIAS, () => name);
    else if (!datatype && mayBeNegative(metric)) {
      this.#fault(UNKNOWN_SIGN, () => sample.path.names().join("."));
    }
    const details = {
      name: metric.name || undefined,
      alias,
      timestamp: metric.timestamp && BigInt(metric.timestamp),
      datatype,
      historical: metric.historical || undefined,
      properties,
    };
    if (template === undefined || metric.isNull) {
      const value = valueOf(metric, datatype);
      // A member that is too large to write may still be replaced by one of the same name.
      sample.value = parent.path === this.#root ? compact(value) : value;
      this.#add(sample);
      return { name, value: sample.value, details };
    }
    const ref = template.ref || declared.find((each) => each?.ref)?.ref;
    if (ref) declared.push(this.nodeBirth()?.find({ name: ref }));
    const inner = declared.map((each) => each?.members).filter(Boolean);
    const value = new Map<string, unknown>();
    const members = serialised(template.metrics.map((each) => {
      const member = this.#read(each, inner, sample);
      value.set(member.name, member.value);
      return member.details;
    }));
    if (value.size === 0) this.#add({ ...sample, value: NO_MEMBERS });
    const parameters = template.parameters.map((parameter) => {
      const types = [parameter, ...declared.map((each) => each?.parameters?.find(parameter))];
      const type = types.find((each) => each?.datatype)?.datatype;
      return [parameter.name, valueOf(parameter, type)] as const;
    });
    const described = {
      ref: template.ref,
      version: template.version,
      definition: template.isDefinition || undefined,
      parameters: new Map(parameters),
      members,
    };
    return {
      name,
      value: value.size === 0 ? NO_MEMBERS : value,
      details: { ...details, template: described },
    };
  }

  #fault(fault: PayloadFault, example: () => string): void {
    if (!this.faults.has(fault.kind)) this.faults.set(fault.kind, { ...fault, example: example() });
  }
}

function documentOf(
  payload: Payload,
  { timestamp, values, invalid, details }: RowContent,
  isFirst: boolean,
  keys: ValueKeys,
  mark: typeof OUTDATED | typeof OVERTAKEN | undefined,
): string {
  return jsonText({
    timestamp: timestamp && BigInt(timestamp),
    seq: payload.seq && BigInt(payload.seq),
    uuid: payload.uuid,
    [OUTDATED]: mark === OUTDATED || undefined,
    [OVERTAKEN]: mark === OVERTAKEN || undefined,
    body: isFirst ? payload.body : undefined,
    metrics: keys.includes("metrics") ? values : {},
    commands: keys.includes("commands") ? values : undefined,
    details,
    [INVALID]: invalid.size > 0 ? { metrics: invalid } : undefined,
  });
}
