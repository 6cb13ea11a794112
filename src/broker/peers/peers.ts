import type { Configuration } from "../../config/configuration.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import type { ControlRequest } from "../control/request.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";
import type { Destinations } from "../publishing/pipeline.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Channel } from "../channels/channel.ts";
import { ClockRuns } from "./clock_runs.ts";
import { compare } from "./compare.ts";
import { ConnectedSenders } from "./connected_senders.ts";
import { CopyMark } from "./copy_mark.ts";
import { RecordedDeletions } from "./deletions.ts";
import { ErasedFilters } from "./erased_filters.ts";
import type { GatewayFinding } from "./gateways/health_format.ts";
import { Gateways } from "./gateways/gateways.ts";
import { ReceivedStreams } from "./progress.ts";
import { ProgressStore } from "./progress_store.ts";
import { PeerPublisher } from "./publisher.ts";
import { Receipts } from "./receipts.ts";
import { Relays } from "./relays.ts";
import { Replays } from "./replays.ts";
import { KnownReports } from "./reports.ts";
import { Resends } from "./resends.ts";
import { TwoWayLinks } from "./two_way.ts";
import { TopicValues } from "./values.ts";

/**
 * This broker's side of the protocol between two saguins. The rest of the core knows nothing of it:
 * `publisher` is an ordinary `Publisher` to everything but bridges.
 */
export class Peers {
  readonly publisher: PeerPublisher;
  readonly relays: Relays;
  readonly twoWay = new TwoWayLinks();
  readonly values: TopicValues;
  readonly reports: KnownReports;
  readonly clockRuns: ClockRuns;
  readonly senders = new ConnectedSenders();
  readonly streams: ReceivedStreams;
  readonly resends: Resends;
  readonly gateways: Gateways;
  readonly copyMark: CopyMark;
  /** What this broker's bridges report of it. The services around the core set it. */
  examine = () => ({ problems: 0, findings: [] as readonly GatewayFinding[] });
  readonly #erased: ErasedFilters;

  /** @param roomIn tells how much of a provider may hold data that the broker can do without */
  constructor(
    readonly context: Context,
    configuration: Configuration,
    private readonly destinations: Destinations & { readonly routes: Routes<Channel> },
    providers: readonly Provider[],
    roomIn: (provider: Provider) => OptionalSpace,
  ) {
    const { routes, retained } = destinations;
    const home = destinations.providerOf(retained);
    const receipts = new Receipts(providers.map(roomIn), context);
    const makesRows = (topic: string) => this.publisher.tables?.takes?.(topic) === true;
    this.clockRuns = new ClockRuns(home, context, configuration.bridges.length > 0);
    this.#erased = new ErasedFilters(home, context);
    const replays = new Replays(routes, this.#erased, receipts, makesRows);
    this.relays = new Relays(configuration, receipts, replays);
    this.values = new TopicValues(
      routes,
      retained,
      new RecordedDeletions(roomIn(home), context),
      context,
    );
    this.reports = new KnownReports(
      this.values,
      roomIn(home),
      context,
      providers.length === 1,
      configuration.ingest !== undefined,
    );
    const databases = providers.filter(({ kind }) => kind !== "memory")
      .map((provider) => new ProgressStore(provider));
    this.resends = new Resends(databases, roomIn, this.senders, context.log);
    this.streams = new ReceivedStreams(databases, this.senders, this.resends, context.log);
    const ofSessions = providers.find(({ name }) => name === configuration.session.storage)!;
    this.gateways = new Gateways(roomIn(ofSessions), context);
    this.copyMark = new CopyMark([ofSessions, ...providers], context);
    this.publisher = new PeerPublisher(context, destinations, this);
  }

  get routes(): Routes<Channel> {
    return this.destinations.routes;
  }

  /** At the start, takes up what a broker has stored that has had a bridge, or has served one. */
  async restore(channels: readonly AppendStore[]): Promise<void> {
    await this.values.deletions.resume();
    if (this.values.deletions.store === undefined) return;
    await this.copyMark.restore();
    await this.relays.restore(channels, this.context.log);
    await this.serve();
  }

  /** Opens the stores that only bridges need. It must have resolved before a bridge publishes. */
  async serve(): Promise<void> {
    this.relays.active = true;
    await this.values.deletions.start();
    await this.reports.start();
    await this.clockRuns.start();
    await this.relays.receipts.start();
    await this.#erased.start();
    await this.streams.start();
    await this.resends.start();
  }

  /** Call it after an operator has deleted the data of `filter`, so that a seek can bring it back. */
  erased(filter: string): Promise<void> {
    return this.#erased.add(filter, this.relays.receipts.ends);
  }

  /** Answers a bridge that compares its values with this broker's. */
  compare(request: ControlRequest): Promise<Refusal | undefined> {
    return compare(this, this.values, this.twoWay, request);
  }
}
