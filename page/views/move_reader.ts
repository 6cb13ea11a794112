// The dialog that moves the position of a session or a group.
import { errorText } from "../closed.ts";
import { type ActionBody, actionButton } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, localTime, some } from "../figures.ts";
import { type PositionChoice, positionFields, positionText } from "../position.ts";
import { feed, state, withQuery } from "../state.ts";
import type { ListPage } from "../table.ts";

interface MovePreview {
  readonly position: number;
  readonly offset: number;
  readonly repeated: number;
  readonly skipped: number;
  readonly exact: boolean;
}

const HOUR_MS = 3_600_000;
/** The largest page of a list. */
const MOST_READERS = 500;

function outcome({ position, offset, repeated, skipped, exact: isExact }: MovePreview): Content {
  const amount = (records: number) => `${isExact ? "" : "At most "}${some(records, "record")}`;
  return [
    repeated > 0 && h("strong", null, `${amount(repeated)} will be repeated. `),
    skipped > 0 && h("strong.bad", null, `${amount(skipped)} will be skipped. `),
    repeated + skipped === 0 && h("strong", null, "No record will be repeated or skipped. "),
    `The position goes from offset ${exact(position)} to ${exact(offset)}.`,
  ];
}

/** Draws the choice among the sessions and groups of a channel. */
function readerField(body: ActionBody): Content {
  const route = withQuery("consumers/list", {
    filter: String(body.channel),
    sort: "reader",
    page_size: MOST_READERS,
  });
  const { body: list, error } = feed<
    ListPage<{ reader: string; channel: string; movable: boolean }>
  >(route, route);
  const readers = list?.rows.filter(({ channel, movable }) => movable && channel === body.channel);
  const oninput = ({ target }: FieldEvent) => {
    body.reader = target.value || undefined;
    state.draw();
  };
  const note = error
    ? errorText(error)
    : list && list.matched > list.rows.length
    ? "The other readers can be moved under Readers."
    : readers?.length === 0 && "No session or group reads this channel.";
  return [
    h(
      "label.field",
      { key: "reader" },
      h("span", null, "Reader"),
      h(
        "select",
        { name: "reader", value: body.reader ?? "", oninput },
        h("option", { value: "" }, "Choose a session or group"),
        readers?.map(({ reader }) => h("option", { key: reader, value: reader }, reader)),
      ),
    ),
    note && h("p.about", null, note),
  ];
}

function moveForm(body: ActionBody, choice: PositionChoice, choosesReader: boolean) {
  const to = body.to = positionText(choice);
  const { channel, reader } = body as Record<string, string | undefined>;
  const route = withQuery("consumers/seek", { channel, reader, to });
  const { body: preview, error } = reader && to
    ? feed<MovePreview>(route, route)
    : { body: undefined, error: undefined };
  // An operator may have the scope of the action, and lack that of the preview.
  const ready = error ? error.status === 403 : preview !== undefined;
  const told = error
    ? ready ? errorText(error) : `${error.message.replace(/^./, (c) => c.toUpperCase())}.`
    : preview
    ? outcome(preview)
    : reader && to
    ? "Counting the records…"
    : `Choose a ${reader ? "position" : "reader"}.`;
  return {
    ready,
    content: [
      choosesReader && readerField(body),
      h(
        "div.field",
        { key: "to" },
        h("span", null, "Move to"),
        h("div.position", null, positionFields(choice, ["time", "offset", "start", "end"])),
      ),
      h("p", { key: "outcome", id: "outcome", role: "status", class: error && "failure" }, told),
    ],
  };
}

/** @param offset the position to suggest. With it and without `reader`, the dialog asks for one. */
export function moveButton(channel: string, reader?: string, offset?: number): Content {
  const choice: PositionChoice = {
    kind: offset === undefined ? "time" : "offset",
    time: localTime(state.me.now_ms - HOUR_MS),
    offset: String(offset ?? ""),
  };
  return actionButton({
    name: "seek-reader",
    label: reader ? "Move" : "Move a reader",
    body: { channel, reader },
    form: (body) => moveForm(body, choice, reader === undefined),
    question: `Move ${reader ?? "a reader"} in ${channel}?`,
    consequence: "It goes on reading from the new position, at once or when it returns. " +
      "The records stay, and other readers do not move.",
    done: () => `${reader ?? "The reader"} was moved in ${channel}.`,
  });
}
