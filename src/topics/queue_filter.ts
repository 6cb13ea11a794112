/** Builds and parses the topic filters with which MQTT workers subscribe to a queue channel. */

export const QUEUE_FORM = "$saguin/queue/";

/**
 * The end of a worker's filter that asks for topics which match the filter. Some clients, such as
 * Node-RED, discard a message whose topic matches none of their filters.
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
