import type { Nanoseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { Offset } from "../../storage/record.ts";
import type { Login } from "../../storage/contract.ts";

const NOTHING_LEFT = Promise.resolve(true);

/** What is told of a connection after it is gone; for operators alone. */
export interface LastConnection {
  /** The listener's name. */
  readonly listener: string;
  readonly address: string;
  /** Seconds, as in force. */
  readonly keepAlive: number;
  readonly cleanStart: boolean;
}

/** Of a session that came back from the store. */
const NO_CONNECTION: LastConnection = {
  listener: "",
  address: "",
  keepAlive: 0,
  cleanStart: false,
};

/** How long a session is kept and where it stands in that. Only `lifecycle/` changes it. */
export class Lifetime {
  /** The last connection since the start of the broker. */
  lastConnection: LastConnection = NO_CONNECTION;
  /** Granted Session Expiry Interval in seconds; 0 ends with the connection. */
  expiry = 0;
  awaySince: Nanoseconds = 0n;
  expiryTimer: Timer | undefined;
  /** Monotonic ms at which it ends unless it is resumed; undefined while connected. */
  expiresAt: number | undefined;
  login: Login | undefined;
  /** The store holds a record for the sake of its Will alone, without filters or deliveries. */
  willStored = false;
  /** The session store holds a record of it. */
  stored = false;
  /**
   * A CONNECT is replacing it and has not been answered: nothing of it is written, since the store
   * may already hold its successor.
   */
  frozen = false;
  /** Set once by the one path that ends sessions. */
  ended = false;
  /** It reads what its filters reach; false between a restart and its first connection. */
  joined = true;
  /**
   * What the session it replaced left behind is dropped: nothing the client sends is looked at before.
   * False: a store refused, and the connection ends.
   */
  ready: Promise<boolean> = NOTHING_LEFT;
  /** By channel, positions that the session it replaced held and that retention had not passed. */
  inherited: ReadonlyMap<string, Offset> | undefined;
}
