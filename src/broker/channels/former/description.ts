/** Says what a channel that has left the configuration still holds, for the check, the log and the page. */
import type { ChannelConfiguration } from "../../../config/configuration.ts";
import { some } from "../../../platform/text/some.ts";
import { ENTRY_NOUNS, type StoredChannelSummary } from "../../../storage/opening/unconfigured.ts";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";

/** A channel that a provider has stored, and that the configuration does not place there. */
export interface FormerChannel extends StoredChannelSummary {
  readonly provider: string;
  /** True if nothing uses the provider, so that the broker does not open it. */
  readonly isClosed?: boolean;
}

export function holdsEntries({ stores, fault }: StoredChannelSummary): boolean {
  return fault !== undefined || stores.some(({ entries }) => entries > 0);
}

/** Returns a phrase such as "3 jobs and 1 dead letter". */
export function contentsText({ stores, fault }: StoredChannelSummary): string {
  if (fault !== undefined) return "a snapshot that cannot be read";
  return stores.filter(({ entries }) => entries > 0).map(({ channel, kind, entries }) =>
    some(entries, channel.endsWith(DEAD_LETTER_SUFFIX) ? "dead letter" : ENTRY_NOUNS[kind])
  ).join(" and ");
}

export function formerWarning(
  former: FormerChannel,
  configured: Iterable<ChannelConfiguration>,
): string {
  const { name, provider, isClosed } = former;
  const moved = Iterator.from(configured).find((each) => each.name === name)?.storage;
  const change = moved === undefined ? "is not configured" : `is configured in provider ${moved}`;
  const removal = isClosed
    ? `delete the data of provider ${provider}, which nothing uses`
    : "drop it under Broker > Channels on the page";
  const letters = former.stores.find(({ channel, entries }) =>
    channel === name + DEAD_LETTER_SUFFIX && entries > 0
  );
  const hint = letters ? `; its dead letters are exported as channel ${letters.channel}` : "";
  return `channel ${name} ${change}, so nobody can reach what it has in provider ${provider} ` +
    `(${contentsText(former)}); put it back, or save it with saguin --export and ${removal}${hint}`;
}
