import {
  DEAD_LETTER_LEVEL,
  DEAD_LETTER_SUFFIX,
  hasDeadLetterLevel,
} from "../../topics/dead_letter.ts";
import { expandBraces } from "../../topics/braces.ts";
import {
  filterFault,
  isAlert,
  isFault,
  isSystem,
  levels,
  PRESENCE_EVENTS,
} from "../../topics/filter.ts";
import type { Place } from "../configuration.ts";
import { at, type Findings } from "../yaml/finding.ts";
import { quoted } from "../../platform/text/visible.ts";
import type { Block, Setting, Settings } from "../settings.ts";

const LONGEST_NAME_BYTES = 128;
const LONGEST_FILE_NAME_BYTES = 255;
const SNAPSHOT_SUFFIX = ".snapshot";

interface ChannelPlace {
  readonly channel: string;
  readonly place: Place;
}

export function checkChannels(settings: Settings, findings: Findings): void {
  const claims = new Map<string, ChannelPlace>();
  const bounds = {
    levels: settings.at("broker.limits.max_topic_levels"),
    length: settings.at("broker.limits.max_topic_length"),
    presence: settings.blocks.get("broker")?.blocks.has("presence") === true,
  };
  for (const channel of settings.list("channels")) {
    const fault = nameFault(channel.name);
    if (fault !== undefined) findings.add(channel.place, channel.path, fault);
    const filter = channel.settings.get("filter");
    // The default filter is made from the name. If the name is invalid, checking that filter would
    // only repeat the error.
    if (filter !== undefined && (fault === undefined || filter.written)) {
      checkFilter(channel, filter, bounds, claims, findings);
    }
    if (channel.text("type") === "queue") checkQueue(channel, findings);
  }
  checkGroupDeadLetters(settings, findings);
}

export function nameFault(name: string): string | undefined {
  const remedy = "write letters, digits, - _ and . only";
  if (name === "") return `is an empty channel name; ${remedy}`;
  if (!/^[A-Za-z0-9_.-]+$/.test(name)) return `is no channel name; ${remedy}`;
  if (name.length > LONGEST_NAME_BYTES) {
    return `is longer than ${LONGEST_NAME_BYTES} characters; write a shorter channel name`;
  }
  if (name === "." || name === "..") return "is no channel name; write one with a letter in it";
  if (name.endsWith(DEAD_LETTER_SUFFIX)) {
    return `ends in ${DEAD_LETTER_SUFFIX}, which names a queue's dead letters; write another name`;
  }
  if (name === "broadcast") {
    return "is the name of the topics that no channel claims; write another channel name";
  }
  const encoded = name.length + 2 * (name.split(".").length - 1) + SNAPSHOT_SUFFIX.length;
  if (encoded > LONGEST_FILE_NAME_BYTES) {
    return `has a snapshot file name of ${encoded} characters, each dot taking three, and ` +
      `${LONGEST_FILE_NAME_BYTES} is the most; write a name with fewer dots`;
  }
  return undefined;
}

interface TopicBounds {
  readonly levels: Setting | undefined;
  readonly length: Setting | undefined;
  /** True if `broker.presence` is written, so that a channel may take its events. */
  readonly presence: boolean;
}

function checkFilter(
  channel: Block,
  filter: Setting,
  bounds: TopicBounds,
  claims: Map<string, ChannelPlace>,
  findings: Findings,
): void {
  const { text: written, place, path } = filter;
  const refuse = (says: string) => findings.add(place, path, says, written);

  if (channel.text("type") === "queue" && /[{}]/.test(written)) {
    refuse("holds braces, which a queue's filter cannot; write one queue for each spelling");
    return;
  }
  const expanded = expandBraces(written);
  if (isFault(expanded)) {
    refuse(`is no topic filter: ${expanded.fault}; write every spelling as {a,b}`);
    return;
  }
  for (const plain of expanded) {
    const fault = plainFilterFault(plain, bounds);
    if (fault !== undefined) {
      refuse(fault);
      return;
    }
  }
  for (const plain of expanded) {
    const other = claims.get(plain);
    if (other === undefined) claims.set(plain, { channel: channel.name, place });
    else {
      refuse(
        `claims ${quoted(plain)} for channel ${quoted(channel.name)}, and so does channel ` +
          `${quoted(other.channel)} at ${at(other.place)}; change one of the two filters`,
      );
      return;
    }
  }
}

/** Alternatives such as `{a,b}` must already be expanded. */
function plainFilterFault(filter: string, bounds: TopicBounds): string | undefined {
  const fault = filterFault(filter);
  if (fault !== undefined) {
    return `is no topic filter: ${fault}; write whole levels, + for one, # for the rest`;
  }
  const first = filter.split("/", 1)[0];
  if (first === "+" || first === "#") {
    return "begins with a wildcard; write the first level out";
  }
  if (filter.startsWith(PRESENCE_EVENTS)) {
    if (!bounds.presence) return "claims presence events, which are off; write broker.presence";
  } else if (bounds.presence && isSystem(filter) && !isAlert(filter)) {
    return `claims more of $SYS than the presence events; begin it with ${PRESENCE_EVENTS}`;
  } else if (first.startsWith("$") && !isAlert(filter)) {
    return "begins with $, which no channel can claim; write another level";
  }
  if (hasDeadLetterLevel(filter)) {
    return `has a level ${DEAD_LETTER_LEVEL}, which marks dead letters; write another level`;
  }
  if (bounds.levels !== undefined && levels(filter) > Number(bounds.levels.value)) {
    return `has ${levels(filter)} levels, more than ${bounds.levels.path} ` +
      `(${bounds.levels.text}); shorten it, or raise the limit`;
  }
  // Each wildcard counts as one character, so this is the length of the shortest useful topic that
  // the filter matches.
  const shortest = new TextEncoder().encode(filter).length;
  if (bounds.length !== undefined && shortest > Number(bounds.length.value)) {
    return `claims no topic that fits ${bounds.length.path} (${bounds.length.text}); ` +
      "shorten it, or raise the limit";
  }
  return undefined;
}

function checkQueue(queue: Block, findings: Findings): void {
  const visibility = queue.settings.get("visibility_timeout");
  const expires = queue.settings.get("job_expires_after");
  if (
    visibility !== undefined && expires !== undefined &&
    Number(expires.value) <= Number(visibility.value)
  ) {
    const says = `is not longer than visibility_timeout (${visibility.text}), so that no worker ` +
      "could finish; write a longer one";
    findings.add(expires.place, expires.path, says, expires.text);
  }
}

function checkGroupDeadLetters(settings: Settings, findings: Findings): void {
  const limit = settings.at("broker.share.max_attempts");
  const target = settings.at("broker.share.dead_letter_channel");
  const alone = limit ?? target;
  if (alone === undefined) return;
  if (limit === undefined || target === undefined) {
    const missing = limit === undefined ? "max_attempts" : "dead_letter_channel";
    if (settings.blocks.get("broker")?.blocks.get("share")?.refused(missing)) return;
    const says = `stands without ${missing}; write both or neither`;
    return findings.add(alone.place, alone.path, says, alone.text);
  }
  const channel = settings.list("channels").find(({ name }) => name === target.text);
  if (channel?.text("type") !== "append") {
    const says = "is not an append channel; write the name of one";
    findings.add(target.place, target.path, says, target.text);
  } else if (!/^[^+#{]+\/#$/.test(channel.text("filter") ?? "")) {
    const says = "has a filter that cannot hold every topic; give the channel one such as dead/#";
    findings.add(target.place, target.path, says, target.text);
  }
}
