/**
 * The estimated cost of sending a message to one connected subscriber. The unit is the cost of only
 * queuing the message for one session.
 */
export const SENT_AT_ONCE = 4;

/**
 * The number of subscribers below which the work of delivering a channel's message is estimated as
 * 0. For so few subscribers, counting the matches is not worth the time.
 */
export const FEW_READERS = 64;
