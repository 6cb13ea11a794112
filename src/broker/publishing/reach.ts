/**
 * The estimated cost of sending a message to one connected subscriber. It is relative to the cost
 * of only queueing the message for a subscriber, which is 1.
 */
export const SENT_AT_ONCE = 4;

/**
 * The minimum number of subscribers at which a channel estimates the cost of delivering each
 * message. With fewer subscribers, the cost counts as zero.
 */
export const FEW_READERS = 64;
