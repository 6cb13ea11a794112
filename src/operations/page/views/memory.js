import { bytes } from "../figures.js";
import { statusFeed } from "../plots.js";
import { figure, listSection, words } from "../table.js";

const MEMORY_HOLDERS = {
  id: "holders",
  title: "What holds the memory",
  route: "overview/memory",
  key: (row) => row.holder,
  columns: [
    words("holder", "Used for", { show: (row) => row.holder.replaceAll("_", " ") }),
    figure("bytes", "Estimated size", { on: "phone", as: bytes }),
    figure("refused", "Refused", { on: "phone", tone: (row) => row.refused > 0 && "warn" }),
  ],
};

const MEMORY_OWNERS = {
  id: "owners",
  title: "Largest users of memory",
  route: "memory/owners",
  key: (row) => `${row.kind} ${row.name}`,
  empty: "No client, queue or channel holds much memory.",
  columns: [
    words("name", "Name"),
    words("kind", "Kind", { width: "narrow" }),
    words("holder", "Mostly for", { show: (row) => row.holder.replaceAll("_", " ") }),
    figure("bytes", "Estimated size", { on: "phone", as: bytes }),
  ],
};

export function memorySections() {
  const use = statusFeed().body?.memory;
  const about = use &&
    `The broker uses ${bytes(use.resident)} of its limit of ${bytes(use.limit)}.`;
  return [listSection({ ...MEMORY_HOLDERS, about }), listSection(MEMORY_OWNERS)];
}
