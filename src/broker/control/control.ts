import type { ChannelConfiguration } from "../../config/configuration.ts";
import type { Context } from "../context.ts";
import { catalogue } from "./catalogue.ts";
import { disconnect } from "./disconnect.ts";
import { get } from "./get.ts";
import { type ControlDependencies, type ControlRequest, VERBS, type Verbs } from "./request.ts";
import { response } from "./response.ts";
import { seek } from "./seek.ts";
import type { ClientLink } from "../session/link.ts";
import type { PublishRequest } from "../publishing/publish.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { ControlTopic, Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Channel } from "../channels/channel.ts";

/**
 * The five request topics under `$saguin/`. Each verb is a file of `control/`;
 * which topic is which request is decided by `Routes`.
 */
export class ControlTopics {
  readonly #deps: ControlDependencies;

  /**
   * `hangUp` ends a client's connection and says whether there was one. `verbs`: what a session may do
   * on a channel now. `mayHangUp`: whether it may end other clients' connections.
   */
  constructor(
    context: Context,
    routes: Routes<Channel>,
    groups: ControlDependencies["groups"],
    channels: readonly ChannelConfiguration[],
    hangUp: (clientId: string) => boolean,
    verbs: Verbs = (_session, channel) => VERBS[channel.kind],
    mayHangUp: (session: Session) => boolean = () => true,
  ) {
    this.#deps = {
      context,
      routes,
      groups,
      channels: new Map(channels.map((channel) => [channel.name, channel])),
      hangUp,
      verbs,
      mayHangUp,
    };
  }

  /**
   * Carries out one request. When it resolves, the reply has been written to `link`, so that it leaves
   * before the PUBACK; undefined is `0x00`. The refusal is for QoS 1 and 2: at QoS 0 the caller drops it.
   */
  async handle(
    session: Session,
    link: ClientLink,
    topic: ControlTopic,
    publish: PublishRequest,
  ): Promise<Refusal | undefined> {
    const request: ControlRequest = { session, link, publish };
    switch (topic.verb) {
      case "catalogue":
        return catalogue(this.#deps, request, topic.channel);
      case "get":
        return await get(this.#deps, request);
      case "seek":
        return await seek(this.#deps, request, topic.channel);
      case "response":
        return await response(this.#deps, request, topic.queue);
      case "disconnect":
        return disconnect(this.#deps, request);
    }
  }
}
