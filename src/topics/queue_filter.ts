/**
 * The prefix of the topic filter with which an MQTT worker subscribes to a work queue. The queue's
 * name follows it.
 */

export const QUEUE_FORM = "$saguin/queue/";

/**
 * An optional suffix of a queue subscription, as in `$saguin/queue/jobs/#`. If a worker uses it,
 * the topic of each delivered job is changed to match the worker's filter. This is for clients such
 * as Node-RED, which discard a message whose topic matches none of their filters.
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
