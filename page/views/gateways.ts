// The saguins that bridge to this broker.
import { actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { count, exact, waited } from "../figures.ts";
import { ago, badge, figure, type List, listSection, pageOf, words } from "../table.ts";

const TROUBLES = {
  duplicate: "Several machines use this name, and take the connection from each other",
  down: "It is not connected, so its figures are those of its last report",
  behind: "Its oldest unsent record has waited for half a minute or more",
  problems: "Its alerts or its log say what is wrong",
  old: "It runs an older version than this broker",
};

interface GatewayRow {
  readonly client_id: string;
  readonly user: string;
  readonly state: "connected" | "down";
  readonly since_ms: number;
  readonly since_exact: boolean;
  readonly trouble: keyof typeof TROUBLES | null;
  readonly version: string | null;
  readonly lag_records: number | null;
  readonly lag_seconds: number | null;
  readonly problems: number | null;
  readonly findings?: readonly { readonly text: string }[];
  readonly findings_omitted?: number;
}

interface GatewayTotals {
  readonly troubles?: Record<string, number>;
  readonly with_warnings?: number;
}

function stateBadge({ trouble, findings }: GatewayRow): Content {
  if (findings?.length && (trouble === null || trouble === "old")) return badge("warnings", "warn");
  if (trouble === null) return badge("connected", "good");
  return badge(trouble, trouble === "down" || trouble === "duplicate" ? "bad" : "warn");
}

/** A 0 from before a gateway went down would claim that all is well there. */
function reported({ state }: GatewayRow, value: number | null): string {
  if (state === "down") return value ? `was ${count(value)}` : "–";
  return value === null ? "–" : count(value);
}

function why({ trouble, problems, findings }: GatewayRow): Content {
  if (trouble === null || trouble === "problems" && findings) return "";
  const hasCause = trouble === "behind" && !!problems && !findings;
  return TROUBLES[trouble] + (hasCause ? `. ${TROUBLES.problems}` : "");
}

function findingList(
  { state, problems, findings, findings_omitted: omitted }: GatewayRow,
): Content {
  return !!findings?.length && [
    h("h3", null, state === "down" ? "What was wrong at its last report" : "What is wrong"),
    h(
      "ul",
      { id: "gateway-findings" },
      findings.map(({ text }) => h("li", null, `${text}.`)),
      !!omitted && h("li", null, `… and ${exact(omitted)} more`),
    ),
    !!problems && h("p.about", null, "The gateway's alerts or its log have the details."),
  ];
}

const GATEWAYS: List<GatewayRow> = {
  id: "gateways",
  title: "Gateways",
  route: "sessions/gateways",
  key: (row) => row.client_id,
  empty: "No other saguin bridges to this broker.",
  hint: "Name, version, down, warnings",
  columns: [
    words("client_id", "Gateway"),
    words("trouble", "State", { on: "phone", width: "narrow", show: stateBadge }),
    words(undefined, "Why", { on: "details", show: why }),
    words("since_ms", "Since", {
      show: (row) => [
        row.state === "down" ? "left " : "connected ",
        ago(row.since_ms),
        !row.since_exact && " or earlier",
      ],
    }),
    words("version", "Version", { width: "narrow" }),
    figure("lag_records", "Waiting records", { show: (row) => reported(row, row.lag_records) }),
    figure("lag_seconds", "Oldest", { show: (row) => waited(row.lag_seconds ?? 0) }),
    figure("problems", "Problems", {
      show: (row) => reported(row, row.problems),
      tone: (row) => !!row.problems && "warn",
    }),
    words("user", "User", { on: "details" }),
  ],
  more: findingList,
  actions: ({ client_id, state }) =>
    state === "down" && actionButton({
      name: "forget-session",
      label: "Forget",
      danger: true,
      body: { client_id },
      question: `Forget the gateway ${client_id}?`,
      consequence: "It leaves this list until it connects again. Its session is deleted for " +
        "good, with its positions in channels and the messages that wait for it. Its " +
        "password stays valid, and its alerts stay until you dismiss them.",
      done: () => `${client_id} was forgotten.`,
    }),
};

export function gatewaysView(): Content {
  const { troubles: { old = 0, ...worse } = {}, with_warnings: warnings = 0 } =
    (pageOf(GATEWAYS).body ?? {}) as GatewayTotals;
  const about = Object.entries({ ...worse, warnings, old }).filter(([, gateways]) => gateways > 0)
    .map(([name, gateways]) =>
      `${exact(gateways)} ${/problems|warnings/.test(name) ? "with " : ""}${name}`
    );
  return listSection({ ...GATEWAYS, about: about.join(" · ") || undefined });
}
