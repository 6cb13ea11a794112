/** Finds the webhooks, bridges and subscribers that alerts would reach. */
import type { OutboundView } from "../../bridge/outbound_view.ts";
import { intersects, isSystem, sharedInner } from "../../topics/filter.ts";
import type { OperationsCore } from "../core.ts";
import { visitAll } from "../v1/listing.ts";
import type { AlertReceiver } from "./answers.ts";

export type TopicReader =
  & Pick<AlertReceiver, "kind">
  & Pick<OutboundView, "name" | "connected" | "filters" | "mayRead" | "traced">;

/** Returns the sessions that subscribe to anything below `$SYS`. */
export async function systemSubscribers(
  { sessions, context }: OperationsCore,
): Promise<TopicReader[]> {
  const found: TopicReader[] = [];
  await visitAll(sessions.values(), context.clock, (session) => {
    const filters = Array.from(
      session.subscriptions.values(),
      ({ filter }) => sharedInner(filter) ?? filter,
    ).filter(isSystem);
    if (filters.length === 0) return;
    found.push({
      kind: "subscriber",
      name: session.clientId,
      connected: session.link !== undefined,
      filters,
      mayRead: (topic) => session.access?.mightReceive(topic) ?? true,
      traced: undefined,
    });
  });
  return found;
}

/** Returns true if the reader gets topics of the filter `alerts`. The ACL is asked about one of them. */
export function receives({ filters, mayRead }: TopicReader, alerts: string): boolean {
  return filters.some((filter) =>
    intersects(filter, alerts) && mayRead(topicOfBoth(filter, alerts))
  );
}

function topicOfBoth(one: string, other: string): string {
  const [short, long] = [one, other].map((filter) => filter.split("/")).sort((a, b) =>
    a.length - b.length
  );
  const isName = (level = "#") => level !== "+" && level !== "#";
  return long.map((level, i) => [level, short[i]].find((each) => isName(each)) ?? "_").join("/");
}
