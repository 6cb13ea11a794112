import { actionButton } from "../dialogs.ts";
import type { Content } from "../dom.ts";
import { exact } from "../figures.ts";
import { type List, listSection, pageOf, words } from "../table.ts";

interface FormerBridgeRow {
  readonly bridge: string;
  readonly provider: string;
  readonly messages: number | null;
}

function contents(messages: number | null): string {
  if (messages === null) return "messages that cannot be read";
  return `${exact(messages)} unsent ${messages === 1 ? "message" : "messages"}`;
}

const FORMER: List<FormerBridgeRow> = {
  id: "former-bridges",
  title: "Bridges that are no longer configured",
  route: "overview/former-bridges",
  about: "Nothing sends their messages. " +
    "To send them, put the bridge or webhook back with its old name and filters. Its peer may differ.",
  key: (row) => row.bridge,
  hint: false,
  columns: [
    words("bridge", "Bridge"),
    words("provider", "Storage"),
    words(undefined, "Holds", { on: "phone", show: (row) => contents(row.messages) }),
  ],
  actions: ({ bridge, messages }) =>
    actionButton({
      name: "drop-bridge",
      label: "Drop",
      danger: true,
      body: { bridge },
      question: `Drop what waits for ${bridge}?`,
      consequence: `This gives up ${contents(messages)}, and cannot be undone. ` +
        "The buffers and positions of the bridge are deleted. Channels keep their records.",
      done: () => `${bridge} was dropped.`,
    }),
};

/** Most brokers have no such bridge, and then no section. */
export function formerBridgesSection(): Content {
  return (pageOf(FORMER).body?.total ?? 0) > 0 && listSection(FORMER);
}
