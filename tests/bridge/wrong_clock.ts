import { executable } from "../support/broker_process.ts";
import type { BridgeSite } from "./sites.ts";

const LIBRARY = `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;

/** Makes the clock of the site's next starts so many minutes late or early. It needs libfaketime. */
export function setClock({ broker }: BridgeSite, minutes: number): void {
  broker.command = minutes === 0 ? undefined : [
    "env",
    `LD_PRELOAD=${LIBRARY}`,
    `FAKETIME=${minutes < 0 ? "" : "+"}${minutes}m`,
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
    "FAKETIME_FORCE_MONOTONIC_FIX=0",
    executable(),
  ];
}
