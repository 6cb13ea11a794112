import type { AccessControl } from "../auth/acl/access.ts";
import type { Channel } from "../broker/channels/channel.ts";
import type { FormerChannels } from "../broker/channels/former/former_channels.ts";
import type { ConsumerGroups } from "../broker/channels/groups/consumer_groups.ts";
import type { Context } from "../broker/context.ts";
import type { DelayedDeletions } from "../broker/deletions/delayed_deletions.ts";
import type { Sessions } from "../broker/lifecycle/sessions.ts";
import type { Peers } from "../broker/peers/peers.ts";
import type { Presence } from "../broker/presence/presence.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { Routes } from "../broker/routes.ts";
import type { Shares } from "../broker/share/shares.ts";
import type { ChannelConfiguration } from "../config/configuration.ts";
import type { LatestStore, Provider } from "../storage/contract.ts";

/** The parts of the broker that operators look at or act on. */
export interface OperationsCore {
  readonly context: Context;
  readonly access: AccessControl;
  readonly routes: Routes<Channel>;
  readonly channels: readonly Channel[];
  readonly channelSettings: ReadonlyMap<string, ChannelConfiguration>;
  readonly former: FormerChannels;
  readonly deletions: DelayedDeletions;
  readonly retention: { readonly firstSweep: Promise<void> };
  readonly providers: ReadonlyMap<string, Provider>;
  readonly retained: LatestStore;
  readonly publisher: Publisher;
  readonly sessions: Sessions;
  readonly shares: Shares;
  readonly groups: ConsumerGroups;
  readonly peers: Peers;
  readonly presence: Presence | undefined;
  readonly willsWaiting: number;
  hangUp(clientId: string): boolean;
  deleteSettledBroadcasts(): Promise<void>;
  publishTurn(): Promise<void>;
}
