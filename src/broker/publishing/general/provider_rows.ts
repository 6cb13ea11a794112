import type { Provider, PublishRow } from "../../../storage/contract.ts";
import type { Release } from "../copies.ts";
import type { ChannelRow } from "../one_row.ts";
import type { Accepted, Pipeline } from "../pipeline.ts";

/** The rows of one publish that go to the same provider, and therefore into one transaction. */
export interface ProviderRows {
  readonly home: Provider;
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
}

/** Groups by provider the rows without which the publish is refused. */
export function requiredRows(
  publisher: Pipeline,
  { copies }: Accepted,
  required: ChannelRow | undefined,
  requiredBytes: number,
  release: Release | undefined,
): readonly ProviderRows[] {
  const parts: ProviderRows[] = release === undefined
    ? []
    : [{ home: release.provider, rows: [release.row], bytes: 0 }];
  if (required !== undefined) {
    const home = publisher.homeOf(required.store);
    addPart(parts, { home, rows: [required], bytes: requiredBytes });
  }
  for (const { provider: home, rows, bytes, unstored } of copies) {
    if (rows.length > 0 && unstored === undefined) addPart(parts, { home, rows, bytes });
  }
  return parts;
}

function addPart(parts: ProviderRows[], part: ProviderRows): void {
  const at = parts.findIndex(({ home }) => home === part.home);
  if (at < 0) return void parts.push(part);
  const { home, rows, bytes } = parts[at];
  parts[at] = { home, rows: [...rows, ...part.rows], bytes: bytes + part.bytes };
}
