/** Collects what the offer of Keep history must know of the broker. */
import { routesByTable, routesIn, type Settings } from "../../../config/settings.ts";
import { Pace } from "../../../platform/async/pace.ts";
import { inSlices } from "../../../platform/async/steps.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type { DashboardDependencies } from "../../dashboard.ts";
import { readStored } from "../../topics/former_table.ts";
import { removedTables } from "../../topics/removed_routes.ts";
import type { TopicsRoute } from "../../topics/route.ts";
import { tableProviderOf } from "../../topics/suggestion.ts";
import { visitAll } from "../../v1/listing.ts";
import type { AnnouncedDevice } from "../announced/joining.ts";
import { DeviceLine } from "../line.ts";
import type { MadeList } from "../list_maker.ts";
import type { HistoryOffer } from "./answers.ts";
import { OfferMaker } from "./offer.ts";

export async function offerOf(
  { lines, announced: index }: MadeList,
  isChosen: (line: DeviceLine) => boolean,
  settings: Settings,
  tree: TopicsRoute,
  { broker, configuration }: DashboardDependencies,
): Promise<HistoryOffer> {
  const { clock } = broker.context;
  const nowMs = toMilliseconds(clock.wall());
  const provider = tableProviderOf(settings);
  const stored = await broker.providers.get(provider)?.tableNames?.() ?? [];
  const routed = [...routesByTable(routesIn(settings)).keys()];
  const removed = await readStored(
    stored.length > 0 ? configuration.storage.providers.get(provider) : undefined,
    (data) => removedTables(data, routed, nowMs),
  ) ?? [];
  const known = new Set<string>();
  const firing = new Set<string>();
  const chosen: DeviceLine[] = [];
  const lineOfTopic = new Map<string, DeviceLine>();
  await tree.visitKnown(({ topic }) => known.add(topic));
  await visitAll(lines, clock, (line) => {
    for (const { topic } of line.sources) {
      known.add(topic);
      if (index.unlisted.length > 0) lineOfTopic.set(topic, line);
    }
    for (const { topics } of line.devices) for (const topic of topics) known.add(topic);
    for (const { rule } of line.alerts) firing.add(rule);
    if (isChosen(line)) chosen.push(line);
  });
  const unlisted: [DeviceLine, AnnouncedDevice][] = [];
  await visitAll(index.unlisted, clock, (device) => {
    const { id, name = id, unread: [{ topic }] } = device;
    const line = lineOfTopic.get(topic) ?? Object.assign(new DeviceLine(id, [name]), { name });
    if (isChosen(line)) unlisted.push([line, device]);
  });
  const maker = new OfferMaker({
    chosen,
    unlisted,
    settings,
    tree,
    index,
    known,
    stored,
    removed,
    firing,
    nowMs,
  });
  return await inSlices(maker.offer(), new Pace(clock, 4, 2));
}
