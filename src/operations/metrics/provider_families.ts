import type { ClosedBy } from "../../storage/contract.ts";
import type { ProviderStats, Scrape } from "../stats.ts";
import type { Family, MetricType } from "../../platform/exposition.ts";

function perProvider(
  name: string,
  type: MetricType,
  help: string,
  value: (provider: ProviderStats) => number | undefined,
): Family<Scrape> {
  return {
    name,
    type,
    labels: ["provider"],
    help,
    samples: ({ stats }, add) => {
      for (const provider of stats.providers) {
        const figure = value(provider);
        if (figure !== undefined) add(figure, provider.name);
      }
    },
  };
}

const CLOSED_BY: readonly ClosedBy[] = ["commit", "interval", "records", "unbatched"];

export const PROVIDER_FAMILIES: readonly Family<Scrape>[] = [
  {
    name: "saguin_provider_info",
    type: "gauge",
    labels: ["provider", "type"],
    help: "Constant 1 naming a provider's kind.",
    samples: ({ stats }, add) => {
      for (const { name, type } of stats.providers) add(1, name, type);
    },
  },
  perProvider(
    "saguin_provider_bytes",
    "gauge",
    "Bytes of all data that a provider holds.",
    ({ statistics }) => statistics.bytes,
  ),
  perProvider(
    "saguin_provider_estimated_memory_bytes",
    "gauge",
    "Bytes of a memory provider plus the estimated overhead of its messages.",
    ({ statistics }) => statistics.estimatedMemory,
  ),
  perProvider(
    "saguin_provider_max_bytes",
    "gauge",
    "Configured max_bytes of a provider; 0 means no limit.",
    ({ maxBytes }) => maxBytes ?? 0,
  ),
  perProvider(
    "saguin_storage_errors_total",
    "counter",
    "Storage calls that failed.",
    ({ statistics: { errors } }) => errors === 0 ? undefined : errors,
  ),
  perProvider(
    "saguin_storage_failed_checksums_total",
    "counter",
    "Stored messages that failed their checksum and were left out.",
    ({ statistics }) => statistics.failedChecksums?.count || undefined,
  ),
  {
    name: "saguin_storage_commits_total",
    type: "counter",
    labels: ["provider", "closed_by"],
    help: "Publish transactions, by the trigger of their commit.",
    samples: ({ stats }, add) => {
      for (const { name, statistics: { file } } of stats.providers) {
        if (file === undefined) continue;
        for (const by of CLOSED_BY) add(file.publishCommits[by], name, by);
      }
    },
  },
  perProvider(
    "saguin_storage_committed_records_total",
    "counter",
    "Records stored by publish transactions.",
    ({ statistics }) => statistics.file?.publishRecords,
  ),
  perProvider(
    "saguin_provider_publish_commit_max_records",
    "gauge",
    "Most records one publish transaction may hold.",
    ({ statistics }) => statistics.file?.publishMost,
  ),
];

/** This is separate because `/metrics` lists it after the runtime metrics. */
export const WORKERS_FAMILY: Family<Scrape> = perProvider(
  "saguin_runtime_workers",
  "gauge",
  "Worker threads of a provider.",
  ({ statistics }) => statistics.file?.workers,
);
