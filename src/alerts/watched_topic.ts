/** Says which rows a rule sees, and on which topic their sender has its alert. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { type SparkplugKind, sparkplugSender } from "../ingest/facts/sender.ts";
import { matches } from "../topics/filter.ts";

export interface WatchedTopic {
  /** The topic of the alert. */
  readonly topic: string;
  readonly kind?: SparkplugKind;
  /** Set for a birth under a rule on this other kind. Such a birth can only end an alert. */
  readonly ends?: "DATA" | "DEATH";
}

const namedKinds = new WeakMap<AlertRule, SparkplugKind | undefined>();

/** Returns undefined if the rule ignores the rows of this topic. */
export function watchedTopic(rule: AlertRule, topic: string): WatchedTopic | undefined {
  const covers = (each: string) => rule.topic === undefined || matches(rule.topic, each);
  const sender = rule.hasSparkplug ? sparkplugSender(topic) : undefined;
  if (sender === undefined) return covers(topic) ? { topic } : undefined;
  const { kind } = sender;
  const named = namedKinds.getOrInsertComputed(rule, namedKind);
  const isSilence = rule.condition.kind === "silence";
  if (kind === "BIRTH" && !isSilence && (named === "DATA" || named === "DEATH")) {
    const ended = sender.topicOf(named);
    return covers(ended) ? { topic: ended, kind, ends: named } : undefined;
  }
  if (!covers(topic)) return undefined;
  if (named !== undefined) return { topic, kind };
  if (isSilence && (kind === "DEATH" || kind === "CMD")) return undefined;
  // A command comes from a host, and says nothing of the node that it is sent to.
  return { topic: kind === "CMD" ? topic : sender.topicOf("DATA"), kind };
}

/** A rule without a list watches every device. */
export function watchesDevice({ devices }: AlertRule, by: string | undefined): boolean {
  return devices === undefined || by === undefined || devices.includes(by);
}

/** Returns the one kind of message to which the rule's topic, or else its table, is limited. */
function namedKind({ topic, filters }: AlertRule): SparkplugKind | undefined {
  const kindOf = (filter: string) => sparkplugSender(filter)?.kind;
  const first = kindOf(filters[0]);
  const isShared = first !== undefined && filters.every((filter) => kindOf(filter) === first);
  return kindOf(topic ?? "") ?? (isShared ? first : undefined);
}
