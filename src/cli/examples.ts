/** The text that `saguin --COMMAND --help` prints below the command's usage, by command. */
export const EXAMPLES: Readonly<Record<string, string>> = {
  "config":
    `Without --config, the broker reads the file that SAGUIN_CONFIG names. Without a file, it
listens on 127.0.0.1:1883 and keeps its data in ./saguin-data.

Examples:
  saguin
  saguin -p 1884 --data /srv/saguin
  saguin -c saguin.yaml`,
  "init": `The command prints the generated passwords once. It replaces no file.

Example:
  saguin --init my-broker`,
  "health":
    `Give the same file, flags and variables as the broker got. A standby that waits is healthy.

Example:
  saguin --health -c saguin.yaml`,
  "check-config":
    `The exit code is 0 if the configuration is valid. The SAGUIN_ variables apply as at a start.

Examples:
  saguin --check-config saguin.yaml --strict
  saguin --check-config saguin.yaml --output`,
  "channels": `The command changes nothing, and also works while the broker runs.

Example:
  saguin --channels saguin-data/saguin.db`,
  "export": `The command changes nothing, and also works while the broker runs.

Examples:
  saguin --export saguin-data/saguin.db --channel events --from 1234 --to 1235
  saguin --export backup.db --channel events --from 24h --filter 'events/+/door'`,
  "import": `Try --dry-run, then stop the broker. Importing a file again adds only what is missing.

Examples:
  saguin --import history.csv --table climate -c saguin.yaml --dry-run
  saguin --import history.csv --table climate -c saguin.yaml
  saguin --import export.gz --table states -c saguin.yaml --topic 'ha/{domain}/{entity_id}'
  saguin --import day.jsonl --channel events -c saguin.yaml`,
  "route": `Example:
  saguin --route saguin.yaml sensors/hall/temperature`,
  "acl": `Example:
  saguin --acl saguin.yaml anna`,
  "passwd": `  list FILE                   print the users
  add FILE USER [PASSWORD]    add a user or change a password; asks if PASSWORD is left out
  delete FILE USER            remove a user
  scope FILE USER ROUTES      give an operator just these HTTP routes, separated by commas
  scope FILE USER everything  allow an operator everything, also deleting data
  scope FILE USER all         the same, except a topic's messages and plots, publishing,
                              deleting retained messages and managing users

An operator without scopes may read, and may change nothing.
A running broker reads the changed file when it gets SIGHUP.

Examples:
  saguin --passwd add users.passwd anna
  saguin --passwd scope operators.passwd ada everything
  saguin --passwd scope operators.passwd prometheus /metrics`,
  "from-mosquitto": `Example:
  saguin --from-mosquitto /etc/mosquitto/mosquitto.conf --output moved`,
  "backup": `Example:
  saguin --backup saguin-data/saguin.db backup.db`,
  "restore": `Example:
  saguin --restore backup.db saguin-data/saguin.db`,
  "salvage": `Stop the broker first.

Example:
  saguin --salvage saguin-data/saguin.db salvaged.db
  saguin --restore salvaged.db saguin-data/saguin.db`,
  "snapshots-to-sqlite": `Stop the broker first.

Example:
  saguin --snapshots-to-sqlite snapshots saguin.db`,
  "sqlite-to-snapshots": `Stop the broker first.

Example:
  saguin --sqlite-to-snapshots saguin.db snapshots`,
  "sqlite-to-postgresql": `Stop the broker first.

Example:
  saguin --sqlite-to-postgresql saguin.db postgresql://saguin@localhost/iot --password-file secret`,
  "postgresql-to-sqlite": `Stop the broker first.

Example:
  saguin --postgresql-to-sqlite postgresql://saguin@localhost/iot saguin.db --password-file secret`,
  "check-storage": `Example:
  saguin --check-storage saguin-data/saguin.db`,
  "licenses": `Example:
  saguin --licenses | less`,
  "version": `Example:
  saguin --version`,
};
