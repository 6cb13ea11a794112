import type { DeviceLine } from "../line.ts";
import type { Omission } from "./answers.ts";

/** Groups what devices lack by its reason. */
export function omissions(
  all: readonly { line: DeviceLine; reason: string; name?: string }[],
): Omission[] {
  return Array.from(Map.groupBy(all, ({ reason }) => reason), ([reason, own]) => ({
    reason,
    devices: Array.from(Map.groupBy(own, ({ line }) => line), ([{ id, name }, lacking]) => {
      const values = [...new Set(lacking.flatMap((each) => each.name ?? []))];
      return { id, name, ...values.length > 0 && { values } };
    }),
  }));
}
