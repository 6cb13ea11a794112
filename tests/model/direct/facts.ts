/** What the clients and the disk have seen. The model judges by this, and not by the broker's state. */
import type { Connection } from "./connection.ts";
import type { Name, Role } from "./steps.ts";

export interface Published {
  /** The payload, which no other message has. Publishers never repeat a message. */
  readonly mark: string;
  readonly from: Connection;
  readonly topic: string;
  readonly qos: number;
  readonly retain: boolean;
  readonly expiry: number | undefined;
  /** Its place among all events. At QoS 2 it is that of the PUBREL. */
  order: number;
  /** When the broker had read it at the latest. */
  readBy?: number;
  answeredAt?: number;
  /** It has its PUBACK or PUBCOMP, without an error. */
  accepted?: boolean;
  /** A commit has had its payload. */
  written?: boolean;
  /** Somebody has received it, so it was published before any later SUBSCRIBE. */
  seen?: boolean;
  /** The place among all events of its first delivery that a durable session must acknowledge. */
  sentOrder?: number;
  /** That delivery came before any write. A message on the stored way may go ahead of its commit too. */
  sentUnwritten?: boolean;
  tookDirectWay?: boolean;
  /** It was sent on the direct way, before any write. */
  sentFirst?: boolean;
}

export interface Delivery {
  readonly message: Published;
  readonly on: Connection;
  readonly packetId: number;
  readonly qos: number;
  /** The client has sent PUBACK or PUBREC, or need not. */
  acknowledged: boolean;
  /** The place among all events at which the broker had surely read that. */
  heardAt?: number;
  /** A crash may have lost the acknowledgement. */
  mayRepeat?: boolean;
  /** A crash or a failed write may have lost that it is in flight. It then comes only if it is owed. */
  mayBeForgotten?: boolean;
  mayChangeId?: boolean;
  mayLoseDup?: boolean;
}

export class SessionFacts {
  /** The QoS of the subscriptions that are certain, by topic. */
  readonly granted = new Map<string, number>();
  /** The topics to which it may be subscribed. */
  readonly asked = new Set<string>();
  readonly allowed = new Set<Published>();
  /** What it must get if the publisher is told so. `connected` lasts only as long as the connection. */
  readonly owed = new Map<Published, "durably" | "connected">();
  /** The last delivery of each message, apart from those of retained values after a SUBSCRIBE. */
  readonly deliveries = new Map<Published, Delivery>();

  constructor(readonly durable: boolean) {}

  release(concerns: (message: Published, how: string) => boolean): void {
    for (const [message, how] of this.owed) if (concerns(message, how)) this.owed.delete(message);
  }

  /** The unacknowledged deliveries that a resumed session must get again. */
  get due(): Delivery[] {
    return [...this.deliveries.values()].filter(({ acknowledged, mayBeForgotten, message }) =>
      !acknowledged && (!mayBeForgotten || message.accepted && this.owed.has(message))
    );
  }

  /** Nothing more is promised to it. */
  end(): void {
    this.granted.clear();
    this.owed.clear();
    for (const delivery of this.deliveries.values()) delivery.mayBeForgotten = true;
  }
}

export interface Client {
  readonly name: Name;
  readonly role: Role;
  /** Undefined if the next CONNECT must start clean. */
  session?: SessionFacts;
  /** The last connection that got a CONNACK, and one that waits for it. */
  connection?: Connection;
  connecting?: Connection;
  leftAt?: number;
  holds?: boolean;
  /** The place among all events at which it lost the right to read. */
  deniedFrom?: number;
}

/** The stored time of a disconnect has whole seconds. */
export function mayHaveExpired({ leftAt = Infinity, role }: Client, now: number): boolean {
  return now - leftAt + 1_000 >= role.expiry * 1_000;
}

export class Facts {
  readonly messages = new Map<string, Published>();
  readonly faults: string[] = [];
  /** What happened, to be shown with a fault. */
  readonly story: string[] = [];
  answers = 0;
  /** The acknowledgements that were read before this event have had the time to be stored. */
  acksStoredAt = 0;
  #events = 0;

  constructor(readonly clients: readonly Client[], readonly now: () => number) {}

  get sessions(): SessionFacts[] {
    return this.clients.flatMap(({ session }) => session ?? []);
  }

  nextEvent(): number {
    return ++this.#events;
  }

  tell(line: string): void {
    this.story.push(line);
  }

  /** A fault is kept and not thrown, because the broker would catch it in its write to the pipe. */
  check(holds: unknown, fault: string): void {
    if (!holds) this.faults.push(fault);
  }
}
