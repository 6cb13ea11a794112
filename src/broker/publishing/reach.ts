/**
 * The weight of one connected subscriber in the estimate of how much work a publish causes. A
 * subscriber for which the message is only queued has weight 1.
 */
export const SENT_AT_ONCE = 4;

/**
 * The number of subscribers from which a channel starts to estimate the work of delivering each
 * message. With fewer subscribers, the work is small and is counted as zero.
 */
export const FEW_READERS = 64;
