// The view of storage: each provider's size and backups, and what takes the broker's memory.
import type { Content } from "../dom.ts";
import { bytes, duration } from "../figures.ts";
import { plotSection } from "../plots.ts";
import { figure, type List, listSection, words } from "../table.ts";
import { memorySections } from "./memory.ts";

export interface ProviderRow {
  readonly provider: string;
  readonly type: string;
  readonly bytes: number;
  readonly max_bytes: number;
  /** These two are absent for a provider without a disk. */
  readonly disk_free?: number;
  readonly disk_size?: number;
  readonly commits: number;
  readonly waiting: number;
  readonly unflushed_seconds: number;
  readonly errors: number;
  readonly flush_failing: boolean;
  /** These are absent without scheduled backups. */
  readonly backup_file?: string | null;
  readonly backup_age_seconds?: number | null;
  readonly backup_failing?: boolean;
}

function lastBackup({ type, backup_file: file, backup_age_seconds: age }: ProviderRow): string {
  if (file === undefined) return type === "sqlite" ? "not set up" : "–";
  if (file === null) return "none yet";
  return typeof age === "number" ? `${duration(age)} ago` : "age unknown";
}

const PROVIDERS: List<ProviderRow> = {
  id: "storage",
  title: "Storage",
  route: "overview/providers",
  key: (row) => row.provider,
  columns: [
    words("provider", "Provider"),
    words("type", "Type", { width: "narrow" }),
    figure("bytes", "Size", {
      on: "phone",
      as: bytes,
      tone: (row) => row.max_bytes > 0 && row.bytes > 0.85 * row.max_bytes && "bad",
    }),
    figure(undefined, "Limit", { show: (row) => bytes(row.max_bytes || undefined) }),
    figure("disk_free", "Disk left", { on: "phone", as: bytes }),
    figure(undefined, "Last good backup", {
      show: lastBackup,
      tone: (row) => row.backup_failing === true && "bad",
    }),
    words(undefined, "Backup file", { on: "details", show: (row) => row.backup_file ?? "–" }),
    figure("commits", "Commits"),
    figure("waiting", "Waiting to be written"),
    figure("unflushed_seconds", "Not synced for", {
      as: (age) => age ? `${age.toFixed(2)} s` : "–",
      tone: (row) => row.flush_failing && "bad",
    }),
    figure("errors", "Errors", { tone: (row) => row.errors > 0 && "warn" }),
  ],
};

export function storageView(): Content {
  return [
    listSection(PROVIDERS),
    plotSection(["stored", "disk_free", "memory"]),
    memorySections(),
  ];
}
