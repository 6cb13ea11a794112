/**
 * The prefix of the topic filter with which an MQTT worker subscribes to a work queue. The queue's
 * name follows it.
 */
export const QUEUE_FORM = "$saguin/queue/";

/**
 * An optional suffix of a queue subscription, as in `$saguin/queue/jobs/#`. With this suffix, the
 * broker changes the topic of each delivered job so that it matches the subscription. Clients such
 * as Node-RED need this, because they discard messages that match none of their filters.
 */
export const MATCHING_TOPICS = "/#";

/** Returns the filters with which a worker can subscribe to the queue `name`. */
export function workerFilters(name: string): readonly string[] {
  return [QUEUE_FORM + name + MATCHING_TOPICS, QUEUE_FORM + name];
}

/** Returns the name of the queue in a filter that begins with `$saguin/queue/`. */
export function queueNameIn(filter: string): string {
  const end = filter.endsWith(MATCHING_TOPICS) ? -MATCHING_TOPICS.length : undefined;
  return filter.slice(QUEUE_FORM.length, end);
}
