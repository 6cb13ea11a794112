/** The check that `latest` channels and retained values share: each topic has its newest value. */
import { filtersOf, MqttReader, within } from "../clients/mqtt_reader.ts";
import { type Area, Destination } from "../ledger.ts";
import type { Run } from "../run.ts";

/** Waits until the last thing that `destination` received of each topic is its newest value. */
export async function expectLastValues(
  run: Run,
  area: Area,
  destination: Destination,
): Promise<void> {
  const expected = [...run.streams.keys()]
    .filter((stream) => stream.area === area && !stream.forbidden)
    .map((stream) => ({ stream, values: run.ledger.possibleValues(stream) }));
  const outdated = () =>
    expected.filter(({ stream, values }) =>
      values.length > 0 && !values.includes(destination.last.get(stream)!)
    );
  await run.reaches(() => outdated().length === 0);
  for (const { values } of outdated()) {
    run.ledger.fail(`${destination.terms.name} does not have the newest value`, values.at(-1));
  }
}

/** A new subscriber has to be sent the newest value of each topic. */
export async function expectStoredValues(run: Run, area: Area): Promise<void> {
  const name = `${area.name}-newcomer`;
  const terms = { name, takes: within([area]), ordered: false, once: false };
  const destination = new Destination(run.ledger, terms);
  const filters = filtersOf([area]);
  const reader = new MqttReader(run, { name, sessionExpiry: 0, filters, qos: 1, destination });
  await run.connect(reader);
  await expectLastValues(run, area, destination);
  await reader.leave();
}
