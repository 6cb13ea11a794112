/** The notes of a bridge, and those of a broker that receives from one. */
import { createHash } from "node:crypto";
import { percentDecoded } from "../../platform/text/decoding.ts";
import { BRIDGE_NOTES } from "./rows.ts";
import { filterFault } from "../../topics/filter.ts";
import { templateFault } from "../../topics/template.ts";
import { noteKind } from "./kind.ts";
import {
  count,
  fields,
  figure,
  flag,
  integer,
  listOf,
  mapOf,
  oneOf,
  text,
  tuple,
  where,
} from "./shapes.ts";

/**
 * Returns a level of a note's topic as it was before it was encoded, or undefined if it is garbled.
 */
export function decodedLevel(topic: string, level: number): string | undefined {
  return percentDecoded(topic.split("/")[level]);
}

const filter = where(text, (written) => filterFault(written) === undefined);
const earlierRule = where(
  fields({ filter }, { topic: text }),
  ({ filter, topic }) => !topic || templateFault(filter, topic) === undefined,
);
const ranges = listOf(tuple(integer, integer));

/** The lowest unsent offset of a rule in a `latest` channel. */
export const VALUE_POSITION = noteKind({
  store: BRIDGE_NOTES,
  topics: /^bridge%3A[^/]*\/[^/]+$/,
  shape: count,
  guards: "unsent",
  effect: "the bridge sends all values of the channel again",
});

export const HELD_TOPIC = noteKind({
  store: BRIDGE_NOTES,
  topics: /^held\/[^/]+\/[^/]+\/[\w-]{22}$/,
  shape: fields({
    topic: text,
    offset: count,
    last: count,
    accepted: listOf(count),
    records: count,
    publishedMs: integer,
  }, {
    hold: fields({
      refusal: fields(
        { kind: oneOf("denied", "busy", "hangup"), reason: text, bytes: figure },
        { timedOut: flag },
      ),
      tries: figure,
      parked: flag,
      sinceMs: figure,
    }),
  }),
  guards: "unsent",
  effect: "the bridge sends all stored records of a refused topic again",
});

export const HEALING = noteKind({
  store: BRIDGE_NOTES,
  topics: /^[^/]+\/[^/]+\/[^/]*\/healing$/,
  shape: fields(
    {
      met: flag,
      owesValues: flag,
      starts: listOf(tuple(text, figure)),
      handled: listOf(tuple(text, fields({ offset: figure, firstMs: figure, lastMs: figure }))),
    },
    {
      address: text,
      newRules: listOf(fields({ rule: earlierRule, except: listOf(filter) })),
    },
  ),
  guards: "unsent",
  effect: "the bridge sends its values again",
});

const peerStream = {
  id: where(text, (id) => /^[\w-]{16}$/.test(id)),
  peer: text,
  sent: ranges,
  top: count,
  versions: listOf(tuple(text, count)),
  highest: count,
};
const moreOfPeerStream = {
  aliases: listOf(text),
  salvages: listOf(text),
  tookOver: fields({ end: count }, { trusted: peerStream.versions }),
  loss: fields(
    { ranges, owed: mapOf(integer), until: count, held: mapOf(integer), end: count },
    { resending: oneOf("rule", "operator"), needsSeek: flag, isOnlyDoubt: flag, inFull: ranges },
  ),
};

export const SENT_STREAM = noteKind({
  store: BRIDGE_NOTES,
  topics: /^bridge%3A[^/]*\/[^/]+\/sent$/,
  shape: fields(
    { ...peerStream, deleted: count },
    {
      ...moreOfPeerStream,
      unknownBelow: count,
      salvaged: flag,
      skippedBelow: count,
      start: count,
      unplacedAt: count,
      replay: tuple(count, count),
      soughtBelow: count,
      held: tuple(count, count),
      former: listOf(fields(peerStream, moreOfPeerStream)),
    },
  ),
  problem: "by_owner",
  effect:
    "the bridge cannot tell whether its peer has lost earlier records; if the peer was restored, " +
    "seek-bridge sends them, and may repeat others",
});

/** The hash of the receiver that has had a webhook's existing values. */
export const VALUES_RECEIVER = noteKind({
  store: BRIDGE_NOTES,
  topics: /^bridge%3A[^/]*\/values\/receiver$/,
  shape: text,
  effect: "the webhook sends the existing values again",
});

const ruleList = fields({ rules: listOf(earlierRule), buffers: listOf(text) });

export const RULE_LIST = noteKind({
  store: BRIDGE_NOTES,
  topics: /^[^/]+\/rules\/list$/,
  shape: ruleList,
  belongs: ({ buffers }, topic) =>
    buffers.every((name) => name.startsWith(`$bridge/${decodedLevel(topic, 0)}/`)),
  effect: "the bridge finds its earlier rules by their positions",
});

/** The bridges that read `append` channels. One that has left has the ends of its channels by then. */
export const BRIDGE_ROSTER = noteKind({
  store: BRIDGE_NOTES,
  topics: /^roster$/,
  shape: listOf(fields(
    {
      name: text,
      isWebhook: flag,
      rules: listOf(fields({ filter, relay: flag }, { topic: text })),
    },
    { ends: listOf(tuple(text, count)) },
  )),
  effect: "nothing warns of the records that a renamed or removed bridge has left in channels",
});

/**
 * The identity of the database that this note was written to, and whether that is a restored copy.
 * `ended` has the bridges that no longer count as one.
 */
export const DATABASE_ORIGIN = noteKind({
  store: BRIDGE_NOTES,
  topics: /^origin$/,
  shape: fields({}, { identity: text, copy: fields({ id: text, ended: listOf(text) }) }),
  effect: "the bridges forget whether this database is a restored copy",
});

export const RETRY_BUDGET = noteKind({
  store: BRIDGE_NOTES,
  topics: /^[^/]+\/parked\/budget$/,
  shape: fields({ bytes: figure, ms: figure }),
  effect: "the bridge starts with a full budget for retries",
});

/**
 * What a bridge has lost lately, by cause. The timestamp is that of the last loss. `settled` has the offsets
 * of each rule and log that must not count again.
 */
export const BRIDGE_LOSSES = noteKind({
  store: BRIDGE_NOTES,
  topics: /^[^/]+\/losses\/recent$/,
  shape: fields({
    causes: mapOf(fields({ records: count, atMost: flag })),
    settled: listOf(tuple(text, ranges)),
  }),
  effect: "an alert about the bridge's lost records ends early, or counts some of them again",
});

/** The hash of a retained message that went into a log or a queue. */
export const RETAINED_HASH = noteKind({
  store: BRIDGE_NOTES,
  topics: /^[^/]+\/retained\/(?!sent$)[^/]+$/,
  shape: text,
  effect: "the bridge may store one retained message twice",
});

/** The middle level names the peer, whose address has a colon. The first is no rule's reader. */
export const PEER_FILTERS = noteKind({
  store: BRIDGE_NOTES,
  topics: /^(?!bridge%3A)[^/]+\/[^/]*%3A[^/]*\/[^/]*$/,
  shape: listOf(filter),
  effect: "the bridge subscribes again, and cannot unsubscribe from the filters of removed rules",
});

export const STREAM_PROGRESS = noteKind({
  store: "$bridge/progress",
  topics: /^(?!salvage$|fingerprints\/)/,
  shape: fields(
    { provider: text, version: count, has: ranges, owed: mapOf(tuple(integer, integer)) },
    { name: text, witness: tuple(count, text), recent: text },
  ),
  effect: "the sending bridge may take its records for lost, and resend or report them",
});

export const FINGERPRINTS_LEVEL = "fingerprints";

/** Names the last records of one sender. Still later ones are in `recent` of its progress. */
export const SENDER_FINGERPRINTS = noteKind({
  store: STREAM_PROGRESS.store,
  topics: /^fingerprints\//,
  shape: text,
  effect: "the records that one bridge sends again may be stored twice",
});

export const LAST_SALVAGE_TOPIC = "salvage";

/** A salvage leaves it for the bridges that send to this broker. */
export const LAST_SALVAGE = noteKind({
  store: STREAM_PROGRESS.store,
  topics: /^salvage$/,
  shape: fields({ id: text, lostRecords: flag }),
  effect: "the bridges that send to this broker do not hear of its last salvage",
});

export const CLOCK_SETBACKS = noteKind({
  store: "$bridge/reports",
  topics: /^clock$/,
  shape: listOf(tuple(figure, figure)),
  effect: "bridges no longer know that this broker's clock has gone back",
});

/**
 * The clock in each of the last runs: the epochs of its timestamps, the sum of its steps, its first and
 * last noted times, and how far each bridge's peer was ahead of it at the end.
 */
export const CLOCK_RUNS = noteKind({
  store: CLOCK_SETBACKS.store,
  topics: /^runs$/,
  shape: listOf(fields({
    epochs: tuple(count, count),
    steppedMs: integer,
    firstMs: integer,
    lastMs: integer,
    peers: listOf(tuple(text, integer)),
  })),
  effect: "messages from before this start may get a wrong time at a bridge's peer",
});

export const KNOWN_REPORTS = noteKind({
  store: CLOCK_SETBACKS.store,
  topics: /^(in|row|erased)[/ ]/,
  shape: listOf(fields({ hash: text, ms: figure }, { id: text, from: text })),
  effect: "a value that comes over a bridge again is taken for new",
});

/** The last filters whose data an operator has deleted, each with the ends of the receipts by then. */
export const ERASED_FILTERS = noteKind({
  store: CLOCK_SETBACKS.store,
  topics: /^filters$/,
  shape: listOf(fields({ wildcards: text, hash: text, receipts: mapOf(count) })),
  effect: "a seek of a bridge does not bring back table rows that were deleted before this start",
});

/** A client id may hold wildcards and slashes, and may be longer than a key of the database. */
export function gatewayTopicOf({ clientId }: { readonly clientId: string }): string {
  return createHash("sha256").update(clientId).digest("base64url").slice(0, 22);
}

const gatewayFields = fields(
  { clientId: text, user: text, state: oneOf("connected", "down", "missed") },
  {
    version: text,
    health: fields(
      { waiting: count, ageMs: figure, problems: count },
      { findings: listOf(tuple(text, text)), omitted: count },
    ),
  },
);

/**
 * A saguin that bridges to this broker. Its state began at the note's timestamp, and `ageMs` is the age
 * of its oldest waiting record at that time. `missed` means that it was down by then, and that the
 * broker did not see it leave.
 */
export const KNOWN_GATEWAY = noteKind({
  store: "$bridge/gateways",
  topics: /^[\w-]{22}$/,
  shape: gatewayFields,
  belongs: (note, topic) => gatewayTopicOf(note) === topic,
  effect: "the gateway is not listed until it connects again",
});
