/** The notes on operators who may change less than before. */
import { servesClients } from "../../auth/credentials.ts";
import type { PasswordFile } from "../../auth/password_file.ts";
import { ACTIONS, ALL, DELETING_ACTIONS, EVERYTHING, scopesAllow } from "../../auth/scopes.ts";
import { ENVIRONMENT_LOGIN } from "../../config/table/key.ts";
import { forShell } from "../../platform/text/for_shell.ts";
import { hasWaitingScopes, isVersionKept } from "./kept_version.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";

/** These scopes allow what an operator without scopes may do. */
const READING = "/metrics,/v1,/api";

export function* withoutScopesNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  for (const { file, credentials } of filesOfActing(site)) {
    const names = [...credentials].flatMap(([name, { scopes }]) =>
      scopes || hasWaitingScopes(file, name) ? [] : name
    );
    if (names.length === 0) continue;
    // With the package's kept executable, `--passwd` waits with that scope by itself.
    const caution = isVersionKept()
      ? ""
      : `. saguin 0.9.0 does not start with the scope ${ALL}, so write it last, or write ` +
        `${EVERYTHING}, which also allows publishing and managing users`;
    const loss = `The operators of ${file} without scopes may still read, but change nothing: ` +
      `${names.join(", ")}. Give ${READING} to one who only reads${caution}`;
    const run = "run with this release's saguin";
    if (!servesClients(site.configuration, file)) {
      yield { loss, how: run, line: names.map((name) => command(file, name, ALL)).join("\n") };
      continue;
    }
    const own = `${file}.operators`;
    yield {
      loss: `${loss}. That file also serves clients, so it cannot have scopes`,
      how: `make ${own} the operators' password_file, and ${run}`,
      line: [
        `cp -p ${forShell(file)} ${forShell(own)}`,
        ...names.map((name) => command(own, name, ALL)),
      ].join("\n"),
    };
  }
}

export function* deletingActionsNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  for (const { file, credentials } of filesOfActing(site)) {
    for (const [name, { scopes }] of credentials) {
      const lost = DELETING_ACTIONS.filter((action) => !scopesAllow(scopes, action));
      if (!scopes?.includes(ACTIONS) || lost.length === 0) continue;
      const names = lost.map((action) => action.slice(ACTIONS.length + 1)).join(" and ");
      yield {
        loss: `The operator ${name} of ${file} may no longer run ${names}, which ${ACTIONS} does ` +
          "not cover",
        how: "run",
        line: command(file, name, [...scopes, ...lost].join(",")),
      };
    }
  }
}

/** Without `actions: true`, no operator could change anything. `SAGUIN_USER` keeps its rights. */
function filesOfActing({ configuration, credentials }: UpgradeSite): PasswordFile[] {
  if (!configuration.operations?.actions) return [];
  return [...new Set(credentials.operators.values())]
    .filter(({ file }) => file !== ENVIRONMENT_LOGIN);
}

function command(file: string, name: string, scopes: string): string {
  return `saguin --passwd scope ${forShell(file)} ${forShell(name)} ${scopes}`;
}
