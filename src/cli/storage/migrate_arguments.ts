/** Checks the operands of `--snapshots-to-sqlite` and `--sqlite-to-snapshots`. */

export interface MigrateCommand {
  readonly kind: "migrate";
  readonly flag: "snapshots-to-sqlite" | "sqlite-to-snapshots";
  readonly from: string;
  readonly into: string;
}

export function readMigration(
  flag: MigrateCommand["flag"],
  operands: readonly string[],
): MigrateCommand | { readonly refusal: string } {
  const wanted = flag === "snapshots-to-sqlite" ? "DIRECTORY DATABASE" : "DATABASE DIRECTORY";
  const [from, into] = operands;
  if (operands.length !== 2 || from === "" || into === "") {
    return { refusal: `--${flag} takes ${wanted}` };
  }
  return { kind: "migrate", flag, from, into };
}
