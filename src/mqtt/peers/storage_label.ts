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

/** Version 0.8.0 sends no such property, and passes SQLite's words on. */
const WORDS_OF_0_8_0 = /^storage .*: (disk I\/O error|attempt to write a readonly database)$/;

export function storageLabel({ failure }: Refusal): Headers | undefined {
  if (failure?.kind !== "failed") return undefined;
  return [[STORAGE_HEADER, failure instanceof DiskError ? READ_ONLY : "failed"]];
}

export function saysReadOnly({ userProperties, reasonString = "" }: PacketProperties): boolean {
  const label = userProperties?.find(([name]) => name === STORAGE_HEADER);
  return label === undefined ? WORDS_OF_0_8_0.test(reasonString) : label[1] === READ_ONLY;
}
