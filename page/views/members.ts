// The members of a group, for its dialog.
import { type Content, h } from "../dom.ts";
import { exact } from "../figures.ts";
import { feed, state, withQuery } from "../state.ts";
import { badge, type ListPage, pager, plainTable, waiting } from "../table.ts";

interface MemberRow {
  readonly client_id: string;
  readonly connected: boolean;
  readonly unacknowledged: number;
}

let shown = { group: "", page: 1 };

/** @param group `<name>/<filter>` */
export function memberList(group: string): Content {
  if (shown.group !== group) shown = { group, page: 1 };
  const route = withQuery("sessions/members", { group, page: shown.page, page_size: 10 });
  const answer = feed<ListPage<MemberRow>>(`members ${group}`, route);
  const { body } = answer;
  const link = ({ client_id: id }: MemberRow) =>
    h("a.name", { href: withQuery("#clients", { "clients.filter": id }), title: id }, id);
  return [
    h("h3", null, "Members"),
    h(
      "div.panel",
      { id: "members" },
      !body ? waiting(answer) : [
        plainTable(body.rows, "The group has no member.", [
          ["Client", "words", link],
          [
            "State",
            "narrow",
            (row) => row.connected ? badge("connected", "good") : badge("offline"),
          ],
          ["In progress", "number", (row) => exact(row.unacknowledged)],
        ]),
        pager(body, (page) => {
          shown.page = page;
          state.draw();
        }),
      ],
    ),
  ];
}
