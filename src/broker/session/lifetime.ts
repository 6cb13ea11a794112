import type { Nanoseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { Offset } from "../../storage/record.ts";
import type { Login } from "../../storage/contract.ts";

const NOTHING_LEFT = Promise.resolve(true);

/**
 * Details of a session's last connection. They are kept after it closes, only to be shown to
 * operators.
 */
export interface LastConnection {
  /** The listener's name. */
  readonly listener: string;
  readonly address: string;
  /** The effective Keep Alive, in seconds. */
  readonly keepAlive: number;
  readonly cleanStart: boolean;
}

/** The placeholder for a session that was restored from storage and has not connected since. */
const NO_CONNECTION: LastConnection = {
  listener: "",
  address: "",
  keepAlive: 0,
  cleanStart: false,
};

/**
 * A session's expiry settings and its state from creation to end. Only the code in `lifecycle/`
 * changes these fields.
 */
export class Lifetime {
  /** The session's most recent connection since the broker started. */
  lastConnection: LastConnection = NO_CONNECTION;
  /**
   * The granted Session Expiry Interval in seconds. With 0, the session ends when its connection
   * closes.
   */
  expiry = 0;
  awaySince: Nanoseconds = 0n;
  expiryTimer: Timer | undefined;
  /**
   * The time on the monotonic clock, in ms, at which the session expires unless it is resumed.
   * Undefined while the client is connected.
   */
  expiresAt: number | undefined;
  login: Login | undefined;
  /**
   * True if the session store holds a record only to keep the session's Will. That record has no
   * subscriptions or deliveries.
   */
  willStored = false;
  /** True if the session store holds a record of this session. */
  stored = false;
  /**
   * True while a CONNECT that replaces this session awaits its CONNACK. Nothing is written for the
   * session meanwhile, because the store may already hold the new session.
   */
  frozen = false;
  /** True once the session has ended. Only `SessionTeardown` sets it. */
  ended = false;
  /**
   * True if the session is attached to the channels that its filters cover. False from a broker
   * restart until the session's first connection.
   */
  joined = true;
  /**
   * Resolves when the stored state of the session that this one replaced has been deleted. No
   * packet from the client is processed before that. Resolves to false if a store failed, and the
   * connection is then closed.
   */
  ready: Promise<boolean> = NOTHING_LEFT;
  /**
   * The read positions taken over from the session that this one replaced, by channel name. It
   * holds only positions whose records retention has not deleted.
   */
  inherited: ReadonlyMap<string, Offset> | undefined;
}
