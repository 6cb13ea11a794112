// Tells an operator which setting or scope opens a closed button or view.
import { showDetails, snippet } from "./dialogs.ts";
import { type Content, h } from "./dom.ts";
import { type RouteError, state } from "./state.ts";

/** What a button or a view needs. */
interface Need {
  readonly scope: string;
  /** True if it also needs `broker.operations.actions`. */
  readonly actions: boolean;
  /** True if it also needs `broker.operations.edits_file`. */
  readonly editsFile?: boolean;
}

export const PAYLOADS: Need = { scope: "/v1/operations/topics", actions: true };
export const MESSAGES: Need = { scope: "/v1/operations/messages", actions: true };
export const USERS: Need = { scope: "/v1/users", actions: true };
export const DELETING: Need = { scope: "all", actions: true };
export const SAVING: Need = { ...DELETING, editsFile: true };

/** These scopes allow what an operator without scopes may do. */
const WITHOUT_SCOPES = ["/metrics", "/v1", "/api"];

export function code(text: string): Content {
  return h("code", null, text);
}

/** Quotes a word if a shell would not read it as one. */
export function forShell(word: string): string {
  return /^[\w./,@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

export function howToReload(): Content {
  const others = ["systemctl reload saguin", "docker kill -s HUP CONTAINER"].map(code);
  return [
    ["Reload the broker with ", code(`kill -HUP ${state.me.pid}`), "."],
    h("span.quiet", null, " A service takes ", others[0], ", and a container ", others[1], "."),
  ];
}

export function steps(...items: Content[]): Content {
  return h("ol.steps", null, items.map((item) => item && h("li", null, item)));
}

/** Keys below `broker.operations`, with their values. */
type OperationsKeys = Readonly<Record<string, string>>;

function missingKeys(need: Need): OperationsKeys {
  const { actions_on: actionsOn, edits_file: hasEditsFile, files } = state.me;
  // Neither the service nor the container may write beside its configuration.
  const isInstalled = files?.configuration.startsWith("/etc/saguin/");
  const file = isInstalled ? "/var/lib/saguin/edits.yaml" : "saguin-edits.yaml";
  return {
    ...need.actions && !actionsOn && { actions: "true" },
    ...need.editsFile && !hasEditsFile && { edits_file: file },
  };
}

/** Whoever logs in as SAGUIN_USER may run a container, whose file cannot be edited. */
function orVariables(keys: OperationsKeys): Content {
  const lines = Object.entries(keys)
    .map(([key, value]) => `SAGUIN_BROKER__OPERATIONS__${key.toUpperCase()}=${value}`);
  return [h("p", null, "Or add these variables to its start:"), snippet(lines.join("\n"))];
}

/** Returns the steps that give the broker these keys, with a restart. */
function restartWith(keys: OperationsKeys): Content[] {
  const lines = Object.entries(keys).map(([key, value]) => `\n    ${key}: ${value}`);
  const yaml = `broker:\n  operations:${lines.join("")}`;
  const { config_file: hasFile, files } = state.me;
  const file = files ? code(files.configuration) : hasFile && "the configuration file";
  return hasFile ? [["Set these keys in ", file, ":", snippet(yaml)], "Restart the broker."] : [[
    "Save these lines as ",
    file || code("saguin.yaml"),
    ". If that file exists, set the keys in it:",
    snippet(yaml),
  ], startWithFile()];
}

/** Says how to restart a broker that has had no configuration file. */
export function startWithFile(): Content {
  const flag = `-c ${forShell(state.me.files?.configuration ?? "saguin.yaml")}`;
  return [
    "Stop the broker, and start it as before with ",
    code(flag),
    " added. It keeps its data.",
  ];
}

/** Lists the steps for a broker without a file of operators, where nobody has scopes. */
function newOperator(keys: OperationsKeys): Content {
  const file = forShell(state.me.files!.configuration.replace(/[^/]*$/, "operators.passwd"));
  return steps(
    [
      "Create an operator:",
      snippet(`saguin --passwd add ${file} admin\nsaguin --passwd scope ${file} admin everything`),
    ],
    ...restartWith({ actions: "true", password_file: "operators.passwd", ...keys }),
  );
}

function lacksScope({ scope }: Need): boolean {
  const { lacks, of_environment: ofEnvironment } = state.me;
  return lacks.includes(scope) && !(ofEnvironment && scope === MESSAGES.scope);
}

/** Says what this operator lacks. */
function whatOpens(need: Need): string {
  const { name, link } = state.me;
  const keys = missingKeys(need);
  const setting = keys.actions && "broker.operations.actions: true";
  const file = keys.edits_file && "broker.operations.edits_file";
  const scope = `the scope ${need.scope}${need.scope === DELETING.scope ? " or everything" : ""}`;
  if (name === null) {
    const login = [`an operator with ${scope}`, setting].filter(Boolean).join(" and ");
    const rights = link
      ? `To use this, open the link with the token that the broker printed at its start. Or it needs ${login}.`
      : `This needs ${login}.`;
    return file ? `${rights} In any case it needs ${file}.` : rights;
  }
  const lacking = [lacksScope(need) && scope, setting, file].filter(Boolean);
  return `This needs ${lacking.join(" and ")}.`;
}

/** Says what the operator lacks, and lists the steps that grant it. */
function howToOpen(need: Need): Content {
  const { name, scopes, of_environment: ofEnvironment, files } = state.me;
  const keys = missingKeys(need);
  const say = (more = "") => h("p", null, whatOpens(need), more);
  if (name === null) return [say(), newOperator(keys)];
  if (name === "link:start") {
    return say(
      " The link with the token lacks it. Open this page in a private window, and log in as an operator.",
    );
  }
  if (ofEnvironment && lacksScope(need)) {
    return [
      say(" SAGUIN_USER cannot have scopes, but an operator of a file can."),
      newOperator(keys),
    ];
  }
  if (files?.shared && lacksScope(need)) {
    return [
      say(" Clients use the operators' password file too, so it cannot have scopes."),
      newOperator(keys),
    ];
  }
  // The command replaces the list, so it must repeat what the operator has.
  const wanted = [...scopes ?? (need.scope === DELETING.scope ? [] : WITHOUT_SCOPES), need.scope];
  const file = files?.operators ?? "FILE";
  const command = ["saguin", "--passwd", "scope", file, name, String(wanted)];
  return [
    say(),
    steps(
      lacksScope(need) && [
        "Grant the scope",
        !files?.operators && [", with the operators' ", code("password_file"), " as FILE"],
        ":",
        snippet(command.map(forShell).join(" ")),
      ],
      ...Object.keys(keys).length > 0 ? restartWith(keys) : [howToReload()],
    ),
    ofEnvironment && need.editsFile && orVariables(keys),
  ];
}

/** Draws a button that the operator may not use. A click explains it. */
export function closedButton(label: string, need: Need): Content {
  const onclick = () =>
    showDetails(`“${label}” is closed to you`, () => ({ more: howToOpen(need) }));
  return h("button.closed", { key: label, title: whatOpens(need), onclick }, label);
}

/** Draws a panel in place of a view that the operator may not see. */
export function closedView(title: string, need: Need, id = "closed"): Content {
  return h("section.panel.advice", { key: id, id }, h("h2", null, title), howToOpen(need));
}

/** Draws one sentence in place of a closed part of a view, with a button for the steps. */
export function closedNote(what: string, need: Need): Content {
  const onclick = () => showDetails(what, () => ({ more: howToOpen(need) }));
  return [`${what}. ${whatOpens(need)} `, h("button.plain.link", { onclick }, "Show the steps")];
}

/** Draws why a request failed. If a scope is missing, it names the scope. */
export function errorText({ status, message, path = "" }: RouteError): Content {
  const scope = state.me.lacks.find((each) => path === each || path.startsWith(`${each}/`));
  return status === 403 && scope !== undefined && lacksScope({ scope, actions: false })
    ? closedNote("This operator may not read it", { scope, actions: false })
    : message;
}
