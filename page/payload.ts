// Shows a whole payload: a JPEG or PNG as a picture, and anything else as text.
import { isWholePicture, pictureType } from "../src/operations/v1/pictures.ts";
import { type Content, h } from "./dom.ts";
import { type Payload, wholePayload } from "./figures.ts";
import { ask, computed, type Feed, state, withQuery } from "./state.ts";

/** The options of a feed that reads one whole payload, which may take minutes over a bad link. */
export const ONE_PAYLOAD = { everyMs: Infinity, timeoutMs: 300_000 };

/** A camera's topic takes at most so much of the link, and at most a third of its time. */
const PICTURE_BYTES_PER_MS = 100;

function bytesOf(base64: string): Uint8Array {
  const text = atob(base64);
  return new Uint8Array(text.length).map((_, i) => text.charCodeAt(i));
}

function typeOf({ payload = "", payload_encoding: encoding }: Payload) {
  return encoding === "base64" ? pictureType(bytesOf(payload.slice(0, 12))) : undefined;
}

/** What was made of each payload is kept, because moving the pointer redraws the page. */
const views = new WeakMap<Payload, Content>();

/** The last picture that the browser could not read. Each poll would otherwise try it again. */
let broken: string | undefined;

/** @param textOf formats a payload that is no picture, or a cut or broken one */
export function payloadView(message: Payload, textOf = wholePayload, id?: string): Content {
  if (views.has(message)) return views.get(message);
  const { payload = "", payload_cut: isCut } = message;
  const asText = () => h("pre", { id }, textOf(message));
  const onerror = () => {
    broken = payload;
    views.set(message, asText());
    state.draw();
  };
  const type = typeOf(message);
  const view = type && !isCut && payload !== broken && isWholePicture(bytesOf(payload))
    ? h("img.picture", { id, alt: "The payload", onerror, src: `data:${type};base64,${payload}` })
    : asText();
  views.set(message, view);
  return view;
}

interface LastMessage<Message> {
  readonly topic: string;
  readonly messages: number;
  readonly message: Message | null;
}

/** Returns the route that is polled for a topic's last message. It has only the start of a picture. */
export function lastMessageRoute(topic: string): string {
  return withQuery("messages/last", { topic, pictures: "start" });
}

/** Reads the whole of a picture whose start has been polled, once for each new message. */
export function pictureFeed<Message extends Payload & { readonly bytes: number }>(
  { topic, messages, message }: LastMessage<Message>,
): Feed<LastMessage<Message>> | undefined {
  if (!message?.payload_cut || typeOf(message) === undefined) return undefined;
  const route = withQuery("messages/last", { topic });
  return computed<LastMessage<Message> & { restMs: number }>(route, route, async (before) => {
    // The messages of a topic are not counted if the topic tree has no room for it.
    if (before?.messages === messages && before.message?.bytes === message.bytes) {
      return { ...before, restMs: 1_000 };
    }
    const began = performance.now();
    const signal = AbortSignal.timeout(ONE_PAYLOAD.timeoutMs);
    const last = await ask<LastMessage<Message>>(route, { signal });
    const forSize = (last.message?.payload?.length ?? 0) / PICTURE_BYTES_PER_MS;
    return { ...last, restMs: Math.max(1_000, forSize, 2 * (performance.now() - began)) };
  });
}
