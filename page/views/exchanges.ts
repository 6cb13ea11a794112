// The lists of AMQP exchanges and bindings. They come from the management API.
import { type Content, h } from "../dom.ts";
import { badge, type List, listSection, words } from "../table.ts";

interface ExchangeRow {
  readonly vhost: string;
  readonly name: string;
  readonly type: string;
  readonly durable: boolean;
  readonly auto_delete: boolean;
  readonly internal: boolean;
  readonly arguments: object;
}

interface BindingRow {
  readonly vhost: string;
  readonly source: string;
  readonly destination: string;
  readonly destination_type: string;
  readonly routing_key: string;
  readonly properties_key: string;
  readonly arguments: object;
}

function argumentsText(row: { readonly arguments: object }): string {
  return Object.entries(row.arguments).map(([name, value]) => `${name}: ${JSON.stringify(value)}`)
    .join(", ");
}

const EXCHANGES: List<ExchangeRow> = {
  id: "exchanges",
  title: "AMQP exchanges",
  route: "/api/exchanges",
  key: (row) => JSON.stringify([row.vhost, row.name]),
  empty: "There is no exchange.",
  hint: "Name",
  columns: [
    words("name", "Exchange", { width: "wide", show: (row) => row.name || "(default)" }),
    words("type", "Type", { on: "phone", width: "narrow", show: (row) => badge(row.type) }),
    words("vhost", "Virtual host"),
    words(undefined, "Features", {
      show: (row) =>
        [row.durable && "durable", row.auto_delete && "auto-delete", row.internal && "internal"]
          .filter(Boolean).join(", "),
    }),
    words(undefined, "Arguments", { show: argumentsText }),
  ],
};

const BINDINGS: List<BindingRow> = {
  id: "bindings",
  title: "AMQP bindings",
  route: "/api/bindings",
  key: (row) =>
    JSON.stringify([
      row.vhost,
      row.source,
      row.destination_type,
      row.destination,
      row.properties_key,
    ]),
  empty: "There is no binding.",
  // The management API filters by name, and a binding has no name.
  hint: false,
  columns: [
    words("source", "From exchange", { show: (row) => row.source || "(default)" }),
    words("routing_key", "Routing key", { on: "phone" }),
    words("destination", "To", {
      on: "phone",
      show: (
        row,
      ) => [
        row.destination,
        row.destination_type === "exchange" && h("span.quiet", null, " (exchange)"),
      ],
    }),
    words("vhost", "Virtual host"),
    words(undefined, "Arguments", { show: argumentsText }),
  ],
};

export function exchangesView(): Content {
  return [listSection(BINDINGS), listSection(EXCHANGES)];
}
