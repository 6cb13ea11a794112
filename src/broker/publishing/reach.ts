/**
 * The delivery cost of a subscriber that is sent a publish immediately, in the units of
 * `PublishEntry.reach`. A session for which the publish is only queued costs 1.
 */
export const SENT_AT_ONCE = 4;

/**
 * A channel with fewer readers than this reports a delivery cost of 0, because counting is not
 * worth the time.
 */
export const FEW_READERS = 64;
