// The view of the run-time users, with the dialogs that add and change them.
import { closedButton, closedNote, closedView, USERS as USERS_NEED } from "../closed.ts";
import { closeDialog, failureText, notify } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { ask, change, feed, readAllAgain, type RouteError, state, withQuery } from "../state.ts";
import { badge, type List, listSection, plainTable, words } from "../table.ts";

const ROUTE = "/v1/users";

/** With more roles than this in the ACL file, a dialog offers a field to search them. */
const MOST_BOXES = 12;

interface UserRow {
  readonly name: string;
  readonly state: "enabled" | "disabled" | "shadowed";
  readonly disabled: boolean;
  readonly has_password: boolean;
  /** Null if the ACL file's entry for the name decides. */
  readonly roles: readonly string[] | null;
  readonly unknown_roles: readonly string[];
  readonly client_id: string | null;
}

interface Grant {
  readonly role: string;
  readonly subject: string;
  readonly verbs: readonly string[];
  readonly denies: readonly string[];
}

interface TakenGrant {
  readonly role: string;
  readonly subject: string;
  readonly channel: string;
}

interface UserForm {
  readonly verb: string;
  readonly label: string;
  readonly question: string;
  readonly consequence: string;
  readonly danger?: boolean;
  readonly fields?: () => Content;
  /** Returns the body of the request, or undefined if there is nothing to change. */
  readonly body: () => object | undefined;
  readonly done: () => string;
}

/** Returns the role names of the ACL file, null without such a file, or undefined while reading. */
function aclRoles(): readonly string[] | null | undefined {
  return feed<{ acl_roles: string[] | null }>("roles", withQuery(ROUTE, { page_size: 1 }), {
    everyMs: 30_000,
  }).body?.acl_roles;
}

function openForm(form: UserForm): void {
  let busy = false;
  let failure: string | undefined;
  const dialog = () =>
    h(
      "form",
      { key: form.verb, onsubmit: send },
      h("h2", { id: "dialog-title" }, form.question),
      h("p", null, form.consequence),
      form.fields?.(),
      failure && h("p.failure", { key: "failure", role: "alert" }, failure),
      h(
        "footer",
        { key: "buttons" },
        h("button", { type: "button", onclick: closeDialog }, busy ? "Close" : "Cancel"),
        h(
          "button.primary",
          { id: "confirm", class: form.danger && "danger", disabled: busy },
          busy ? "Working…" : form.label,
        ),
      ),
    );
  async function send(event: Event) {
    event.preventDefault();
    const body = form.body();
    if (body === undefined) return closeDialog();
    busy = true;
    state.draw();
    try {
      await ask(`/v1/users/${form.verb}`, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(body),
      });
      if (state.dialog === dialog) state.dialog = undefined;
      notify(form.done());
    } catch (error) {
      const { status, message } = error as RouteError;
      // These answers come from the broker itself, which has then stored nothing.
      failure = status === 503 || status === 507
        ? `Not stored: ${message}.`
        : failureText(error as RouteError);
      state.dialog = dialog;
    }
    busy = false;
    readAllAgain();
    state.draw();
  }
  change({ dialog });
}

function textField<Name extends string>(
  values: Record<NoInfer<Name>, string>,
  name: Name,
  label: string,
  more: object = {},
): Content {
  return h(
    "label.field",
    { key: name },
    h("span", null, label),
    h("input", {
      name,
      value: values[name],
      oninput: ({ target }: FieldEvent) => {
        values[name] = target.value;
        state.draw();
      },
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: "false",
      ...more,
    }),
  );
}

/** The browser must not fill in the operator's own password. */
const PASSWORD = { type: "password", autocomplete: "new-password" };

/** `byFile` is true if the ACL file's entry for the name decides while no role is chosen. */
interface RoleValues {
  role: string;
  byFile: boolean;
}

function chosenRoles(chosen: Set<string>, { byFile }: RoleValues): string[] | null {
  return chosen.size === 0 && byFile ? null : [...chosen];
}

function roleFields(chosen: Set<string>, values: RoleValues): Content {
  const known = aclRoles();
  const line = (content: Content) =>
    h("div.field", { key: "roles" }, h("span", null, "Roles"), h("div.roles", null, content));
  if (known === undefined) return line("Reading…");
  const searches = (known?.length ?? 0) > MOST_BOXES;
  const found = known?.filter((role) => role.includes(values.role)).slice(0, MOST_BOXES) ?? [];
  // The broker lists only the first roles of a large file, so a typed name is offered too.
  const offered = new Set([...found, ...chosen, ...values.role ? [values.role] : []]);
  const box = (role: string) =>
    h(
      "label",
      { key: role },
      h("input", {
        type: "checkbox",
        name: "roles",
        value: role,
        checked: chosen.has(role),
        oninput: ({ target }: FieldEvent) => {
          if (target.checked) chosen.add(role);
          else chosen.delete(role);
          state.draw();
        },
      }),
      role,
    );
  return [
    searches && textField(values, "role", "Find a role"),
    line([
      [...offered].map(box),
      known === null && h("span.quiet", null, "There is no ACL file, so there are no roles."),
    ]),
    chosen.size === 0 && h(
      "label.field",
      { key: "byFile" },
      h("span", null, "Without a role"),
      h(
        "select",
        {
          name: "byFile",
          value: values.byFile ? "file" : "nothing",
          oninput: ({ target }: FieldEvent) => {
            values.byFile = target.value === "file";
            state.draw();
          },
        },
        h("option", { value: "nothing" }, "The user may do nothing"),
        h(
          "option",
          { value: "file" },
          known === null ? "The user may do everything" : "The ACL file decides by the name",
        ),
      ),
    ),
  ];
}

function addForm(): UserForm {
  const values = { name: "", password: "", client_id: "", role: "", byFile: true };
  const roles = new Set<string>();
  return {
    verb: "add",
    label: "Add user",
    question: "Add a user",
    consequence: "The user can log in at once.",
    fields: () => [
      textField(values, "name", "Name", { required: true, autofocus: true }),
      textField(values, "password", "Password", { ...PASSWORD, required: true }),
      textField(values, "client_id", "Client id", { placeholder: "Any" }),
      roleFields(roles, values),
    ],
    body: () => ({
      name: values.name,
      password: values.password,
      client_id: values.client_id || null,
      roles: chosenRoles(roles, values),
    }),
    done: () => `${values.name} was added.`,
  };
}

function changeForm(user: UserRow): UserForm {
  const byFile = user.roles === null;
  const values = { password: "", client_id: user.client_id ?? "", role: "", byFile };
  const roles = new Set(user.roles);
  return {
    verb: "change",
    label: "Save",
    question: `Change ${user.name}`,
    consequence: "Roles apply at once. A new password ends the user's connections.",
    fields: () => [
      textField(values, "password", "New password", { ...PASSWORD, placeholder: "Unchanged" }),
      textField(values, "client_id", "Client id", { placeholder: "Any" }),
      roleFields(roles, values),
    ],
    // A field that was not edited is left out, so that another operator's change of it stays.
    body: () => {
      const chosen = chosenRoles(roles, values);
      const edited = {
        ...values.password !== "" && { password: values.password },
        ...values.client_id !== (user.client_id ?? "") && { client_id: values.client_id || null },
        ...JSON.stringify(chosen) !== JSON.stringify(user.roles) && { roles: chosen },
      };
      return Object.keys(edited).length === 0 ? undefined : { name: user.name, ...edited };
    },
    done: () => `${user.name} was changed.`,
  };
}

function confirmation(
  { name }: UserRow,
  label: "Disable" | "Enable" | "Remove",
  consequence: string,
): UserForm {
  const verb = label.toLowerCase();
  return {
    verb,
    label,
    question: `${label} ${name}?`,
    consequence,
    danger: label === "Remove",
    body: () => ({ name }),
    done: () => `${name} was ${verb}d.`,
  };
}

function formButton(label: string, form: () => UserForm, tone?: string): Content {
  return state.me.users === "change"
    ? h("button", { key: label, class: tone, onclick: () => openForm(form()) }, label)
    : closedButton(label, USERS_NEED);
}

function rolesOf({ roles, unknown_roles: unknown }: UserRow): Content {
  if (roles === null) return "–";
  if (roles.length === 0) return badge("may do nothing", "warn");
  return roles.map((role, i) => [
    i > 0 && ", ",
    unknown.includes(role) ? badge(`${role} (not in the ACL file)`, "warn") : role,
  ]);
}

/** Draws what the ACL file grants the user, if the operator may read that. */
function grantsOf({ name: user, client_id }: UserRow): Content {
  const route = withQuery("acl", { user, client_id: client_id ?? undefined });
  const { body } = feed<{ grants?: readonly Grant[]; taken_by_channels?: readonly TakenGrant[] }>(
    `grants ${user}`,
    route,
  );
  const taken = (body?.taken_by_channels ?? []).map(({ role, subject, channel }) => (
    {
      role,
      subject: `${subject} in channel ${channel}`,
      verbs: [],
      denies: ["without a channel rule"],
    }
  ));
  return body?.grants && [
    h("h3", { key: "grants title" }, "Permissions"),
    h(
      "div.panel",
      { key: "grants", id: "grants" },
      plainTable([...body.grants, ...taken], "The user may do nothing.", [
        ["Role", "words", ({ role }) => role],
        ["On", "words", ({ subject }) => subject],
        ["May", "words", ({ verbs, denies }) => verbs.join(", ") || `not ${denies.join(", ")}`],
      ]),
    ),
  ];
}

const USERS: List<UserRow> = {
  id: "users",
  title: "Users",
  about: "The users of password files are not listed here.",
  route: ROUTE,
  key: (row) => row.name,
  empty: "No user has been added yet.",
  hint: "Name, role, disabled",
  columns: [
    words("name", "User", { width: "wide" }),
    words("state", "State", {
      on: "phone",
      width: "narrow",
      show: (row) =>
        row.state === "enabled" && !row.has_password
          ? badge("no password", "warn")
          : badge(row.state, row.state === "shadowed" ? "warn" : row.state === "enabled" && "good"),
    }),
    words("roles", "Roles", { kind: "sentence", show: rolesOf }),
    words("client_id", "Client id", { show: (row) => row.client_id ?? "–" }),
  ],
  facts: ({ name, state }) => [
    ["Note", state === "shadowed" ? "A password file has this name too, and is asked first." : ""],
    [
      "Connections",
      h("a", {
        href: `#${withQuery("clients", { "clients.filter": name, "connections.filter": name })}`,
      }, "Show in Clients"),
    ],
  ],
  more: grantsOf,
  buttons: () => formButton("Add user", addForm, "primary"),
  changeable: () => state.me.users === "change",
  actions: (user) => [
    formButton("Change", () => changeForm(user)),
    user.disabled
      ? formButton("Enable", () => confirmation(user, "Enable", "The user can log in again."))
      : formButton("Disable", () =>
        confirmation(
          user,
          "Disable",
          "Its connections end and its Wills are discarded. Its sessions are kept.",
        )),
    formButton("Remove", () =>
      confirmation(
        user,
        "Remove",
        "Its connections end and its Wills are discarded. Its sessions are deleted.",
      ), "danger"),
  ],
};

export function usersView(): Content {
  const { users } = state.me;
  if (users === undefined) {
    return h(
      "p.empty",
      null,
      "To add users here, write broker.auth.users: {} in the configuration and restart.",
    );
  }
  if (users === "none") return closedView("Users are closed to you", USERS_NEED, "users-scope");
  return [
    listSection(USERS),
    users === "read" && h("p.about", null, closedNote("You cannot change users", USERS_NEED)),
  ];
}
