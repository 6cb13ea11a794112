/** The two steps of `saguin-setup --from`. Each prints its sentences for the user as facts named `note`. */
import { visible } from "../../../platform/text/visible.ts";
import type { Dependencies } from "../../main.ts";
import { factLines } from "../facts.ts";
import { inspectSource, planRestore } from "./plan.ts";
import type { TellUser } from "./source.ts";
import { writeSite } from "./write_site.ts";

type StepOutput = Pick<Dependencies, "stdout">;

/** `from-inspect PATH ETC DATA` makes every refusal. Its fact `origin` is for the other step. */
export async function inspectFromStep(
  [given, etc, data]: readonly string[],
  on: StepOutput,
): Promise<number> {
  // The script chooses the folder for later backups only after this step.
  const machine = {
    etc,
    data,
    backupDir: `${data}/backups`,
    backupFiles: true,
    networks: networks(),
  };
  const { origin, plan } = await inspectSource(given, machine, notesTo(on));
  if (origin.includes("\n")) throw new Error("the source's path has a line break; rename it");
  on.stdout(factLines({
    origin,
    backup_dir: plan.source.backupFolder ?? "",
    needs_site: plan.moved === undefined,
    ports: plan.moved?.ports.join(" ") ?? "",
    tls: plan.hasSetupTls,
    remote_page: plan.files.has(`${etc}/page.pem`),
  }));
  return 0;
}

/** `from-restore ORIGIN ETC DATA UID GID BACKUP-DIR yes|no`, where the last is `backup_files`. */
export async function restoreFromStep(
  [origin, etc, data, uid, gid, backupDir, backupFiles]: readonly string[],
  on: StepOutput,
): Promise<number> {
  const machine = {
    etc,
    data,
    backupDir,
    backupFiles: backupFiles === "yes",
    networks: networks(),
  };
  // The first step has printed the notes of the plan.
  const plan = await planRestore(origin, machine, () => {});
  await writeSite(plan, machine, { uid: Number(uid), gid: Number(gid) }, notesTo(on));
  return 0;
}

function notesTo(on: StepOutput): TellUser {
  return (sentence) => on.stdout(`note ${visible(sentence)}\n`);
}

function networks(): string[] {
  return Deno.networkInterfaces().map(({ cidr }) => cidr);
}
