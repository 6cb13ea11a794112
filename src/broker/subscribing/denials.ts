/**
 * Builds the refusals for MQTT features (Wills, retained messages, QoS 2) that the ACL file denies
 * to a client. A feature is denied on all topics, never on single topics.
 */
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { StoredWill } from "../../storage/contract.ts";
import type { PublishRequest } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Route } from "../routes.ts";

const WILL: Refusal = {
  code: Reason.NotAuthorized,
  reason: "the roles of this client deny Wills",
};
const RETAINED: Refusal = {
  code: Reason.RetainNotSupported,
  reason: "the roles of this client deny retained messages on broadcast topics",
};
const QOS2: Refusal = {
  code: Reason.QoSNotSupported,
  reason: "the roles of this client deny QoS 2",
};

/**
 * The rule for retained messages applies only to ordinary topics, not to the topics of a channel.
 */
export function deniedWill(
  rules: ClientRules,
  will: StoredWill,
  route: Route,
): Refusal | undefined {
  return rules.denies("will") ? WILL : deniedPublish(rules, will, route);
}

/** The refusal of a PUBLISH closes the connection. */
export function deniedPublish(
  rules: ClientRules,
  request: Pick<PublishRequest, "retain" | "qos">,
  route: Route,
): Refusal | undefined {
  if (request.retain && route.kind === "broadcast" && rules.denies("retained")) return RETAINED;
  if (request.qos === 2 && rules.denies("qos2")) return QOS2;
  return undefined;
}
