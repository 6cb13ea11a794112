import type { AccessControl } from "../auth/acl/access.ts";
import type { SystemTopics } from "../broker/broadcast/system_topics.ts";
import type { Channel } from "../broker/channels/channel.ts";
import type { Context } from "../broker/context.ts";
import type { AppliedLimits } from "../broker/deletions/applied_limits.ts";
import type { Peers } from "../broker/peers/peers.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { FullStorage } from "../broker/room/full_storage.ts";
import type { Routes } from "../broker/routes.ts";
import type { LatestStore, Provider } from "../storage/contract.ts";

/** The parts of the broker that bridges and webhooks use. */
export interface BridgeCore {
  readonly context: Context;
  readonly access: AccessControl;
  readonly routes: Routes<Channel>;
  readonly channels: readonly Channel[];
  readonly providers: ReadonlyMap<string, Provider>;
  readonly retained: LatestStore;
  readonly publisher: Publisher;
  readonly retention: { readonly limits: AppliedLimits };
  readonly peers: Peers;
  readonly system: SystemTopics;
  readonly fullStorage: FullStorage;
}
