/** Tells a worker where the requester wants its reply, since a job's own reply address is the queue. */
import { Buffer } from "node:buffer";
import { type Headers, type PublishProperties, utf8Length } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import { inProperties } from "../../control_characters.ts";
import { headersRefusal } from "../../header_limits.ts";
import type { ClientLink, Delivery } from "../../session/link.ts";

/** The longest string of MQTT, in bytes. */
const LONGEST_VALUE = 65_535;

/**
 * Adds the requester's Response Topic and Correlation Data as labels. Both are left out if they
 * would get the worker disconnected, or refused when it publishes the job's properties again.
 */
export function withRequester(
  job: Delivery,
  link: ClientLink,
  limits: Context["limits"],
): Delivery {
  const { properties, headers } = job.message;
  const added = requesterLabels(properties);
  if (added.length === 0 || inProperties({}, added)) return job;
  const labelled = { ...job, labels: [...job.labels, ...added] };
  const all = [...headers, ...labelled.labels];
  const fits = headersRefusal(all, limits) === undefined &&
    all.flat().every((text) => utf8Length(text) <= LONGEST_VALUE) &&
    link.takes(labelled);
  return fits ? labelled : job;
}

function requesterLabels({ responseTopic, correlationData }: PublishProperties): Headers {
  const labels: [string, string][] = [];
  if (responseTopic !== undefined) labels.push(["saguin-response-topic", responseTopic]);
  if (correlationData !== undefined) {
    labels.push(["saguin-correlation-data", Buffer.from(correlationData).toString("base64")]);
  }
  return labels;
}
