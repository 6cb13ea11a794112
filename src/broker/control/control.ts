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
 * Dispatches the requests that clients send to the broker by publishing to a control topic under
 * `$saguin/`. A client can ask for a channel's description, get a topic's value, move a read
 * position, respond to a queue job, or disconnect another client.
 */
export class ControlTopics {
  readonly #deps: ControlDependencies;

  /**
   * Creates the handler for control requests.
   * @param hangUp closes a client's connection, and returns false if it was not connected
   * @param verbs returns the operations that a session may currently perform on a channel
   * @param mayHangUp returns true if a session may close the connections of other clients
   */
  constructor(
    context: Context,
    routes: Routes<Channel>,
    groups: ControlDependencies["groups"],
    channels: ReadonlyMap<string, ChannelConfiguration>,
    hangUp: (clientId: string) => boolean,
    verbs: Verbs = (_session, channel) => VERBS[channel.kind],
    mayHangUp: (session: Session) => boolean = () => true,
  ) {
    this.#deps = {
      context,
      routes,
      groups,
      channels,
      hangUp,
      verbs,
      mayHangUp,
    };
  }

  /**
   * Handles one request that a client published to a control topic. The reply is written to the
   * connection `link` before the promise resolves. The client therefore gets the reply before the
   * PUBACK.
   * @return undefined on success, or the error to report in the PUBACK
   */
  async handle(
    session: Session,
    link: ClientLink,
    topic: Exclude<ControlTopic, { verb: "compare" }>,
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
