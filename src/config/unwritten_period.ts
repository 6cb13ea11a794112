/** Data whose retention period nobody wrote has no age limit. It *yields* when its room is needed. */
import type { Block } from "./settings.ts";

/** Younger data never yields. */
export const YIELD_AFTER_MS = 7 * 86_400_000;

export interface YieldLimits {
  /** Set if no period is written: what is older may be deleted when its room is needed. */
  readonly yieldAfterMs?: number | undefined;
  /** The room of such a table counts as needed above this size. */
  readonly yieldAboveBytes?: number | undefined;
}

/** A written `default_retention_period` has been filled in, so it counts as written. */
export function yieldOf(block: Block, key = "retention_period"): YieldLimits {
  return block.settings.has(key) ? {} : { yieldAfterMs: YIELD_AFTER_MS };
}

export function tableYieldOf(route: Block, settings: Block): YieldLimits {
  const limits = yieldOf(route);
  const bytes = settings.block("broker").block("storage").number("default_retention_bytes");
  return limits.yieldAfterMs && bytes ? { ...limits, yieldAboveBytes: bytes } : limits;
}
