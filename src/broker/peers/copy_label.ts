/**
 * A gateway that runs on a restored copy of its database says so in a User Property of CONNECT. A
 * saguin then protects the gateway that is alive, and repeats the property in its CONNACK.
 */
import type { Headers } from "../../storage/record.ts";

const NAME = "bridge-copy";

/** @param id tells this copy from all others */
export function copyLabel(id: string) {
  return [NAME, id] as const;
}

export function copyIdOf(userProperties: Headers = []): string | undefined {
  return userProperties.find(([name]) => name === NAME)?.[1];
}
