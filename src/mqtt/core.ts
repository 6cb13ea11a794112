import type { AccessControl } from "../auth/acl/access.ts";
import type { PublishBudgets } from "../auth/publish_rates.ts";
import type { ClientRequests } from "../broker/client_requests.ts";
import type { Context } from "../broker/context.ts";
import type { Presence } from "../broker/presence/presence.ts";
import type { ExactlyOnce } from "../broker/publishing/exactly_once.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { SeveralIdentifiers } from "../broker/session/several_identifiers.ts";
import type { Provider } from "../storage/contract.ts";

export interface MqttCore {
  readonly context: Context;
  readonly access: AccessControl;
  readonly providers: ReadonlyMap<string, Provider>;
  readonly budgets: PublishBudgets;
  readonly publisher: Publisher;
  readonly exactlyOnce: ExactlyOnce;
  readonly clients: ClientRequests;
  readonly severalIdentifiers: SeveralIdentifiers;
  readonly presence: Presence | undefined;
}
