import { actionButton } from "../dialogs.ts";
import type { Content } from "../dom.ts";
import { exact } from "../figures.ts";
import { badge, type List, listSection, pageOf, words } from "../table.ts";

interface FormerRow {
  readonly channel: string;
  readonly provider: string;
  readonly type: string;
  readonly records: number;
  readonly holds: string;
  readonly droppable: boolean;
}

/** The broker does not read a former channel, so it cannot tell its values from its deletions. */
function contents({ type, records, holds }: Omit<FormerRow, "channel" | "provider" | "droppable">) {
  if (type !== "latest" || records === 0) return holds;
  return `${exact(records)} current or deleted ${records === 1 ? "key" : "keys"}`;
}

const FORMER: List<FormerRow> = {
  id: "former",
  title: "Channels that are no longer configured",
  route: "overview/former-channels",
  about: "Nobody can read these, and retention deletes nothing of them. " +
    "Put one back into the configuration, or save it with saguin --export and drop it.",
  key: (row) => `${row.provider} ${row.channel}`,
  hint: false,
  columns: [
    words("channel", "Channel"),
    words("type", "Type", { width: "narrow", show: ({ type }) => type && badge(type) }),
    words("provider", "Storage"),
    words(undefined, "Holds", { on: "phone", show: (row) => contents(row) || "nothing" }),
  ],
  actions: ({ channel, provider, droppable, ...row }) =>
    droppable && actionButton({
      name: "drop-channel",
      label: "Drop",
      danger: true,
      body: { channel, provider },
      question: `Drop ${channel} from storage ${provider}?`,
      consequence:
        `This deletes ${contents(row) || "the channel"} and the positions of its readers, ` +
        "and cannot be undone.",
      done: () => `${channel} was dropped.`,
    }),
};

/** Most brokers have no such channel, and then no section. */
export function formerSection(): Content {
  return (pageOf(FORMER).body?.total ?? 0) > 0 && listSection(FORMER);
}
