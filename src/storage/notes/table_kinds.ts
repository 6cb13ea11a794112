/** The notes about tables, their imports and their alerts. */
import { zlib } from "../../platform/late_modules.ts";
import { ALERT_NOTES, EDITS_NOTES, TABLE_WILL_NOTES, UNDATED_ROW_NOTES } from "./rows.ts";
import { noteKind } from "./kind.ts";
import {
  count,
  either,
  fields,
  figure,
  flag,
  integer,
  listOf,
  mapOf,
  oneOf,
  text,
  tuple,
} from "./shapes.ts";

const IMPORTS = "$saguin/imports";
const BIRTHS = "$saguin/births";

const ids = tuple(figure, figure);

/** Says that the early rows of a rollup are placed. */
export const ROLLUP_PLACED = noteKind({
  store: "$saguin/rollups",
  topics: /^[^/]*$/,
  shape: oneOf(true),
  effect: "the early rows of the rollup are placed again",
});

/**
 * Says that late rows have left the mean over time of some buckets an estimate. Its topic is
 * `<rollup>/<first bucket>/<last bucket>`.
 */
export const ROLLUP_DISORDER = noteKind({
  store: "$saguin/rollups",
  topics: /\//,
  shape: oneOf(true),
  belongs: (_, topic) => /^[^/]+\/-?\d+\/-?\d+$/.test(topic),
  effect: "the mean over time of some buckets stays an estimate",
});

export const UNDATED_SPANS = noteKind({
  store: UNDATED_ROW_NOTES,
  topics: /^/,
  shape: listOf(tuple(text, integer, integer, integer)),
  effect: "an answer may not say that readings of 1970 are missing",
});

/**
 * A Will or a Sparkplug death in a table, with its values that are not NULL, by column. It is `quiet`
 * until its sender's next row.
 */
export const TABLE_WILL = noteKind({
  store: TABLE_WILL_NOTES,
  topics: /^/,
  shape: fields({ kind: oneOf("will", "death", "outdated"), cells: mapOf(text) }, { quiet: flag }),
  effect: "the last values of a device may be those from before its Will",
});

/** The page's file as it was last applied, with the names of its tables and rules. */
export const EDITS_COPY = noteKind({
  store: EDITS_NOTES,
  topics: /^file$/,
  shape: fields({ text, tables: listOf(text), rules: listOf(text) }, { hasEntries: flag }),
  effect: "a missing file of the page cannot be put back",
});

/** The keys of a saved table, and those of each of its routes. They outlast its removal. */
export const SAVED_TABLE = noteKind({
  store: EDITS_NOTES,
  topics: /^table\//,
  shape: fields({ shared: fields({ table: text }), routes: listOf(fields({ filter: text })) }),
  effect: "a removed table may come back with another filter and retention",
});

/** Says that the page has asked for a saved table's retained messages. */
export const TAKES_RETAINED = noteKind({
  store: EDITS_NOTES,
  topics: /^retained\//,
  shape: oneOf(true),
  effect: "the table's new rules judge only its rows, until the page saves one",
});

/** Says that the retained message with this note's timestamp is outdated, or that its row was deleted. */
export const OMITTED_RETAINED = noteKind({
  store: EDITS_NOTES,
  topics: /^omitted\//,
  shape: oneOf(true),
  effect: "a save may store a retained message that is outdated, or whose row was deleted",
});

export const OLDEST_IMPORTED = noteKind({
  store: IMPORTS,
  topics: /^[^/]+$/,
  shape: figure,
  effect: "the imported rows of the table count as ordinary ones",
});

export const IMPORT_PASSES = noteKind({
  store: IMPORTS,
  topics: /^[^/]+\/[^/]+$/,
  shape: listOf(fields(
    { templates: listOf(text), filters: listOf(text), line: figure },
    { read: fields({ flags: text, checksum: figure, lines: figure }), ids },
  )),
  effect: "an import of that file begins at its first line",
});

/** The id from which no imported row has expired without a note. */
export const EXPIRY_NOTED_FROM = noteKind({
  store: IMPORTS,
  topics: /^[^/]+\/expiring\/from$/,
  shape: figure,
  effect: "undoing an import keeps the buckets that may count expired rows",
});

export const EXPIRING_IDS = noteKind({
  store: IMPORTS,
  topics: /^[^/]+\/expiring\/ids$/,
  shape: listOf(count),
  effect: "expired rows of an import may be noted twice",
});

export const EXPIRED_ROWS = noteKind({
  store: IMPORTS,
  topics: /^[^/]+\/expired\/[^/]+$/,
  shape: listOf(tuple(listOf(either(text, figure, oneOf(null))), figure, ids, mapOf(figure))),
  effect: "undoing an import leaves some of its expired rows in a rollup",
});

export type PackedMetric = [
  name: string,
  alias: string | null,
  datatype: number,
  template?: PackedTemplate,
];
type PackedTemplate = [ref: string | null, members: PackedMetric[], parameters: PackedMetric[]];

const nameOrNull = either(text, oneOf(null));
const metrics = listOf(isMetric);
const template = tuple(nameOrNull, metrics, metrics);
/** A birth that was recalled from a table's row has its alias and type as that row had them. */
const recalled = either(text, figure);
const metric = either(tuple(text, recalled, recalled), tuple(text, recalled, recalled, template));

function isMetric(value: unknown): value is PackedMetric {
  return metric(value);
}

/** The names, aliases and types that a Sparkplug birth declares, compressed. */
export const SPARKPLUG_BIRTH = noteKind({
  store: BIRTHS,
  topics: /^birth\//,
  shape: metrics,
  unpack: (payload) => zlib().inflateRawSync(payload),
  problem: "critical",
  effect: "the device's aliases are unknown until its next birth",
});

/**
 * The bdSeq of a birth, and of the earlier ones since the last NDEATH. Whether its sender has died, or
 * has then sent data by alias. The time and the seq of a DDEATH that nothing has ended.
 */
export const SPARKPLUG_SESSION = noteKind({
  store: BIRTHS,
  topics: /^session\//,
  shape: fields(
    {},
    {
      bdSeq: text,
      earlier: listOf(text),
      ended: oneOf("died", "missed_birth"),
      death: fields({ at: figure, seq: figure, lastAt: figure, hasGap: flag }),
    },
  ),
  effect: "the device counts as alive, and its next death counts whatever its bdSeq",
});

/** Says that the births in a table's rows were copied into the store. */
export const BIRTHS_RECALLED = noteKind({
  store: BIRTHS,
  topics: /^recalled\//,
  shape: oneOf(true),
  effect: "the table is searched for births again",
});

/** Says that births may wait for a commit, or marks the last crash while they did. */
export const BIRTH_WAITS = noteKind({
  store: BIRTHS,
  topics: /^waits\//,
  shape: oneOf(true),
  effect: "a birth that a crash has lost may count as missed",
});

const reading = either(text, figure, flag);

export const ALERT_MESSAGE = fields(
  {
    state: oneOf("firing", "resolved"),
    rule: text,
    topic: text,
    value: either(reading, oneOf(null)),
    since: text,
    text,
  },
  { by: text, title: text, broker: text, time: text },
);

export const ALERT_CHANGE = noteKind({
  store: ALERT_NOTES,
  topics: /^change\//,
  shape: ALERT_MESSAGE,
  belongs: (_, topic) => /^change\/\d+$/.test(topic),
  problem: "critical",
  effect: "one change of an alert is lost, and is not published",
});

export const ALERT_DEVICE = noteKind({
  store: ALERT_NOTES,
  topics: /^device\//,
  shape: fields({
    rule: text,
    subject: text,
    topic: text,
    time: figure,
    holds: flag,
    active: flag,
    dismissed: flag,
    since: figure,
  }, {
    by: text,
    value: reading,
    dated: figure,
    measuredAt: figure,
    origin: figure,
    receivedAt: figure,
    checksum: figure,
    waitHasEnded: flag,
    isExpected: flag,
    setTime: figure,
    reset: fields(
      { to: figure, anchor: fields({ time: figure, at: figure }) },
      { isConfirmed: flag },
    ),
    resentUpTo: figure,
    metAt: figure,
    isDead: flag,
    birthId: text,
    returnsTo: reading,
    changedAtOrigin: figure,
    datedSince: figure,
    outcome: text,
    announced: ALERT_MESSAGE,
    aliases: listOf(text),
    periods: fields(
      {},
      { heardAt: figure, changedAt: figure, beganAt: figure, announcedAt: figure },
    ),
    mute: fields({ until: figure, from: figure, forMs: figure, ofRule: flag }),
    firedText: either(text, oneOf(null)),
    lastTold: text,
  }),
  effect: "the device's alert begins anew",
});

/**
 * An entry of the history. `unnamed` is the text of the broker's own alert without topics and client ids.
 * `dated` has the times of its readings, if they came late.
 */
export const ENDED_ALERT = noteKind({
  store: ALERT_NOTES,
  topics: /^ended\//,
  shape: fields({
    number: count,
    rule: text,
    topic: text,
    text,
    since: integer,
    until: integer,
    ended: oneOf("resolved", "dismissed", "removed"),
  }, {
    title: text,
    by: text,
    table: text,
    value_column: text,
    by_column: text,
    unnamed: text,
    dated: fields({ since: integer, until: integer }),
  }),
  effect: "the history lacks one alert",
});

/** The signature with which a rule has read its table, or has had a reading. */
export const ALERT_SIGNATURE = noteKind({
  store: ALERT_NOTES,
  topics: /^(rule|matched)\//,
  shape: text,
  effect: "the rule reads its table again",
});

export const ALERT_TIME = noteKind({
  store: ALERT_NOTES,
  topics: /^time$/,
  shape: fields({ running: figure, listening: figure, wall: figure, unbrokenMs: figure }),
  effect: "the periods of alerts count from this start",
});

/** A note without meaning. Only a write can show that storage has room again. */
export const ALERT_PROBE = noteKind({
  store: ALERT_NOTES,
  topics: /^probe$/,
  shape: figure,
  effect: "nothing is lost",
});
