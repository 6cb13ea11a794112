import { type Content } from "../dom.ts";
import { bytes } from "../figures.ts";
import { statusFeed } from "../plots.ts";
import { figure, type List, listSection, words } from "../table.ts";

interface HolderRow {
  readonly holder: string;
  readonly bytes: number;
  readonly refused: number;
}

const MEMORY_HOLDERS: List<HolderRow> = {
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

interface OwnerRow {
  readonly name: string;
  readonly kind: string;
  readonly holder: string;
  readonly bytes: number;
}

const MEMORY_OWNERS: List<OwnerRow> = {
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

export function memorySections(): Content {
  const use = statusFeed().body?.memory;
  const about = use &&
    `The broker uses ${bytes(use.resident)} of its limit of ${bytes(use.limit)}.`;
  return [listSection({ ...MEMORY_HOLDERS, about }), listSection(MEMORY_OWNERS)];
}
