/** Generates the man pages from the same lists of flags as `--help`. */
import { FLAGS } from "../src/cli/flags.ts";
import { VERSION } from "../src/version.ts";

const escaped = (text: string) => text.replaceAll("\\", "\\e").replaceAll("-", "\\-");
const entry = (term: string, text: string) => `.TP\n\\fB${escaped(term)}\\fR\n\\&${escaped(text)}`;

export function manualPage(written: Date): string {
  return [
    `.TH SAGUIN 1 ${written.toISOString().slice(0, 10)} "saguin ${VERSION}"`,
    ".SH NAME",
    "saguin \\- MQTT and AMQP broker for the edge",
    ".SH SYNOPSIS",
    "\\fBsaguin\\fR [\\fB\\-c\\fR \\fIFILE\\fR] [\\fB\\-p\\fR \\fIPORT\\fR] [\\fB\\-\\-data\\fR \\fIDIRECTORY\\fR]",
    ".SH DESCRIPTION",
    "saguin speaks MQTT and AMQP 0\\-9\\-1 to unmodified clients. Topics that its configuration names are",
    "kept as logs, current values or queues of jobs, and are stored before they are acknowledged.",
    ".SH OPTIONS",
    ...FLAGS.map(({ name, operands, doc }) => entry(`--${name} ${operands}`.trim(), doc)),
    ".SH SIGNALS",
    entry("SIGHUP", "reloads the configuration, certificates, password files and the ACL file"),
    entry("SIGTERM, SIGINT", "stop the broker once everything is stored"),
    ".SH FILES",
    entry("/etc/saguin/saguin.yaml", "the configuration of the service"),
    entry("/var/lib/saguin", "its database"),
    ".SH SEE ALSO",
    "saguin\\-setup(8) gives the service logins, TLS and backups.",
    "The manual is in /usr/share/doc/saguin/rfcs/manual. The service's page is http://127.0.0.1:9883/.",
    "",
  ].join("\n");
}

export function setupManualPage(written: Date): string {
  const source = Deno.readTextFileSync(new URL("setup/flags.sh", import.meta.url));
  const [, description, flags] = /^Usage: .*?\n\n(.*?)\n\n(.*?)\n\n/ms.exec(source)!;
  return [
    `.TH SAGUIN-SETUP 8 ${written.toISOString().slice(0, 10)} "saguin ${VERSION}"`,
    ".SH NAME",
    "saguin\\-setup \\- set up, check, upgrade or bring back the saguin service",
    ".SH SYNOPSIS",
    "\\fBsaguin\\-setup\\fR [\\fIOPTION\\fR]...",
    ".SH DESCRIPTION",
    escaped(description),
    ".SH OPTIONS",
    ...[...flags.matchAll(/^ +(.+?) {2,}(.+)$/gm)].map(([, flag, doc]) => entry(flag, doc)),
    ".SH SEE ALSO",
    "saguin(1), and reference/setup.md in /usr/share/doc/saguin/rfcs/manual.",
    "",
  ].join("\n");
}
