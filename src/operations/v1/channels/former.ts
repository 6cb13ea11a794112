/** Lists and drops the channels that have left the configuration. */
import { contentsText } from "../../../broker/channels/former/description.ts";
import { HttpError } from "../../../listeners/http/message.ts";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import type { OperationsCore } from "../../core.ts";

export function formerRows({ former }: OperationsCore) {
  return former.all.map((each) => ({
    channel: each.name,
    provider: each.provider,
    type: each.stores.find(({ channel }) => channel === each.name)?.kind ?? "",
    records: each.stores.reduce((sum, { entries }) => sum + entries, 0),
    holds: contentsText(each),
    droppable: !each.isClosed,
  }));
}

/**
 * @param provider needed if the name is also configured, or stored in several providers
 * @throws HttpError or StorageFailure
 */
export async function dropChannel(
  { former, channelSettings }: OperationsCore,
  name: string,
  provider: string | undefined,
): Promise<void> {
  const places = former.all.filter((each) =>
    each.name === name && each.provider === (provider ?? each.provider)
  );
  const choice = `name one of these in provider: ${places.map((each) => each.provider).join(", ")}`;
  const configured = channelSettings.get(name)?.storage;
  if (configured !== undefined && configured === (provider ?? configured)) {
    const advice = places.length === 0
      ? "remove it from the file and restart first"
      : `to drop what it has left elsewhere, ${choice}`;
    throw new HttpError(409, `the channel is configured; ${advice}`);
  }
  if (places.length === 0) {
    const hint = name.endsWith(DEAD_LETTER_SUFFIX) ? "; dead letters go with their queue" : "";
    throw new HttpError(404, `there is no such former channel${hint}`);
  }
  if (places.length > 1) throw new HttpError(400, `several providers have the channel; ${choice}`);
  const obstacle = await former.drop(places[0]);
  if (obstacle !== undefined) throw new HttpError(409, obstacle);
}
