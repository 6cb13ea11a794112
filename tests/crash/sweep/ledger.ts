/** What the gateway has acknowledged, and what has come out of it. */
import type { PublishOptions } from "../../support/mqtt_bytes.ts";
import type { Received } from "../../support/wire.ts";
import { label, payload } from "../household.ts";

/** Where messages come out. `centre` and `reader` both get the records of the `append` channel. */
export type Outlet =
  | "centre"
  | "reader"
  | "values"
  | "retained"
  | "session"
  | "group"
  | "jobs"
  | "amqp"
  | "rows";

interface Message {
  /** The topic, the payload and the publisher's properties, in a form that can be compared. */
  readonly content: string;
  /** The `saguin-id`, where an outlet shows it. */
  readonly id?: string;
}

export interface Entry extends Message {
  readonly outlet: Outlet;
  /** False if it was replaced or consumed, or if its publish got no answer. */
  isOwed: boolean;
  /** Of a record that was stored before the damage. */
  readonly offset?: number;
  /** Set for a Will or an unreleased QoS 2 publish, which a session holds until it is published. */
  readonly heldBy?: string;
  /** True if the killed gateway has it only in its log. */
  isInLog?: boolean;
}

export interface Arrival extends Message {
  readonly outlet: Outlet;
}

export type Publication = PublishOptions & { readonly payload: string };

export function contentOf({ topic, payload, properties = {} }: Publication): string {
  const own = properties.userProperties?.filter(([name]) => !name.startsWith("saguin-")) ?? [];
  return [topic, payload, properties.contentType ?? "", ...own.flat()].join(" ").trimEnd();
}

export function arrivalOf(outlet: Outlet, packet: Received<"publish">): Arrival {
  const content = contentOf({ ...packet, payload: payload(packet) });
  return { outlet, content, id: label(packet, "saguin-id") };
}

export function isSame(one: Arrival, other: Arrival): boolean {
  return one.outlet === other.outlet && one.content === other.content;
}
