/**
 * A saguin has one reason code for all failed writes. So it tells a bridge in a User Property whether
 * its disk takes no writes, or only this write has failed.
 */
import type { Refusal } from "../../broker/refusals/reason.ts";
import { DiskError } from "../../storage/contract.ts";
import type { Headers } from "../../storage/record.ts";
import type { PacketProperties } from "../codec/properties.ts";

const STORAGE_HEADER = "saguin-storage";
const READ_ONLY = "read-only";

export function storageLabel({ failure }: Refusal): Headers | undefined {
  if (failure?.kind !== "failed") return undefined;
  return [[STORAGE_HEADER, failure instanceof DiskError ? READ_ONLY : "failed"]];
}

export function saysReadOnly({ userProperties }: PacketProperties): boolean {
  return userProperties?.find(([name]) => name === STORAGE_HEADER)?.[1] === READ_ONLY;
}
