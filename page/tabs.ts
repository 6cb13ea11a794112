// Draws the tabs, and the row of views within the current tab, with their marks of attention.
import { type Content, h } from "./dom.ts";
import { type Problem, statusFeed } from "./plots.ts";
import { state } from "./state.ts";
import { unmutedCount } from "./views/alerts.ts";
import { remedyOf } from "./views/remedies.ts";

/** The views of each tab. A tab opens on the first that it offers. More than six would not fit a phone. */
const TABS: Readonly<Record<string, readonly string[]>> = {
  Home: ["overview"],
  Topics: ["topics", "tables"],
  Alerts: ["alerts"],
  Broker: [
    "broker",
    "clients",
    "refused",
    "channels",
    "readers",
    "queues",
    "exchanges",
    "bridges",
    "gateways",
    "storage",
  ],
  Settings: ["saved", "users"],
};

/** A larger count would push a tab off a phone's screen. */
const HIGHEST_COUNT = 99;

function problemsOf(views: readonly string[]): Problem[] {
  const problems = state.gone ? [] : statusFeed().body?.problems ?? [];
  return problems.filter((problem) => views.includes(remedyOf(problem)[0]));
}

/** A view of something that the broker does not have gets no link, unless it is open. */
function offeredViews(tab: string, current: string): string[] {
  const { me } = state;
  const has: Record<string, unknown> = {
    bridges: me?.bridges || problemsOf(["bridges"]).length > 0,
    exchanges: me?.amqp,
    gateways: me?.gateways,
    saved: me?.edits_file,
    users: me?.users,
  };
  return TABS[tab].filter((view) => view === current || !(view in has) || has[view]);
}

function mark(views: readonly string[]): Content {
  const firing = views.includes("alerts") && !state.gone ? unmutedCount() : 0;
  if (firing > 0) {
    const count = firing > HIGHEST_COUNT ? `${HIGHEST_COUNT}+` : firing;
    return h("span.badge.bad", { role: "img", "aria-label": `${count} firing` }, count);
  }
  const problems = problemsOf(views);
  return problems.length > 0 && h("span.dot", {
    class: problems.some(({ severity }) => severity === "critical") ? "bad" : "warn",
    role: "img",
    "aria-label": "needs attention",
  });
}

/** A view that no tab lists, such as a device's, belongs to the first. */
function tabOf(view: string): string {
  return Object.keys(TABS).find((tab) => TABS[tab].includes(view)) ?? "Home";
}

export function tabs(current: string): Content {
  return h(
    "nav",
    { id: "tabs", "aria-label": "Tabs" },
    Object.keys(TABS).map((tab) => {
      const views = offeredViews(tab, current);
      const isPage = views.length === 1 && views[0] === current;
      return views.length > 0 && h(
        "a",
        {
          key: tab,
          href: `#${views[0]}`,
          "aria-current": tab === tabOf(current) && (isPage ? "page" : "true"),
        },
        tab,
        mark(views),
      );
    }),
  );
}

export function viewsOfTab(current: string): Content {
  const tab = tabOf(current);
  const views = offeredViews(tab, current);
  return views.length > 1 && h(
    "nav",
    { id: "views", "aria-label": `Views of ${tab}` },
    views.map((view) =>
      h(
        "a",
        { key: view, href: `#${view}`, "aria-current": view === current && "page" },
        view === "broker" ? "Charts" : view[0].toUpperCase() + view.slice(1),
        mark([view]),
      )
    ),
  );
}
