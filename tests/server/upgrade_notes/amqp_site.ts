/** Follows the notes about AMQP rights in an ACL file, as its owner would. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { checkedNotes } from "./site.ts";

export async function amqpNotes(configuration: string) {
  const { notes, ...outcome } = await checkedNotes(configuration);
  return { ...outcome, notes: notes.filter(({ loss }) => /AMQP|cannot tell/.test(loss)) };
}

/** Returns the notes that it has followed. None may be left afterwards. */
export async function followAmqpNotes(configuration: string, aclFile: string) {
  const { notes } = await amqpNotes(configuration);
  const acl = parse(Deno.readTextFileSync(aclFile));
  for (const { how, line } of notes) {
    const roles = /^add to (?:the role|each of the roles) (.*) in /.exec(how)?.[1].split(", ");
    if (roles) { for (const role of roles) acl.roles[role].push(...parse(line)); }
    else {
      for (const [key, more] of Object.entries<object>(parse(line))) {
        acl[key] = { ...acl[key], ...more };
      }
    }
  }
  Deno.writeTextFileSync(aclFile, JSON.stringify(acl));
  const after = await amqpNotes(configuration);
  assert.deepEqual([after.code, after.notes], [0, []], after.stderr);
  return notes;
}
