/**
 * The estimated relative cost of sending a message to one connected subscriber. For comparison,
 * only queuing the message for a session costs 1.
 */
export const SENT_AT_ONCE = 4;

/**
 * If a channel has fewer subscribers than this, the cost of delivering a message is taken as zero.
 * A better estimate is not worth the time for so few subscribers.
 */
export const FEW_READERS = 64;
