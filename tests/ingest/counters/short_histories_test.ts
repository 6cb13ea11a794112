/** Histories in which a counter's evidence misleads, and others in which it is strong enough. */
import assert from "node:assert/strict";
import { ask } from "./answers.ts";
import { type History, HOUR, START } from "./devices.ts";

/** @param days the readings of each day. A value with `+` arrives twice. */
function historyOf(hoursApart: number, days: readonly string[]): History {
  const readings = days.flatMap((day) => day.split(" ")).flatMap((text, n) => {
    const [at, value] = [START + 7_000 + n * hoursApart * HOUR, parseFloat(text)];
    return (text.endsWith("+") ? [at, at + 1] : [at]).map((time) => [time, value] as const);
  });
  return { readings, days: days.map(() => 0) };
}

const MISLEADING = {
  "a boiler whose first nights were not read": {
    hoursApart: 10,
    days: [
      "0 1.933 1.944",
      "2.128 2.14",
      "0 1.981 1.993",
      "1.979 1.991",
      "0 2.157",
      "0 1.997 2.008",
    ],
    day: 0,
    use: "1.944",
  },
  "a boiler that begins with an idle day": {
    hoursApart: 10,
    days: ["0 0 0", "2.081 2.092", "0 2.106 2.118", "0 0", "0 2.149", "0 2.185 2.197"],
    day: 1,
    use: "2.092",
  },
  "a boiler with a wild value in its four days": {
    hoursApart: 6,
    days: [
      "0+ 1.943+ 1.95+ 1.958",
      "0 1.957 1.964 655350+",
      "0+ 2.066 2.073 2.08+",
      "0+ 2.073 2.08 2.087",
    ],
    day: 0,
    use: "1.958",
  },
  "a boiler whose days differ by a few watt hours": {
    hoursApart: 14,
    days: ["0+ 2.005+", "0+ 2.007+", "2.001+ 2.009+", "2.004+", "0+ 2.006+", "2+ 2.008+"],
    day: 0,
    use: "2.005",
  },
  "an inverter whose other days were dull": {
    hoursApart: 9,
    days: ["0 0.012 0", "0 1.689 0", "0 1.633"],
    day: 1,
    use: "1.689",
  },
  "an inverter that was replaced": {
    hoursApart: 10,
    days: [
      ...["0 8000.18 0", "0 8005.054", "0 8007.091 -1", "8009.125 0", "0 8011.996", "0 8012.706 0"],
      ...["0 4.236", "0 4.508 0", "4.781 0", "0 7.898", "0 8.361 0", "0 10.4", "0 10.888 0"],
      "11.376 0",
    ],
    day: 5,
    use: "0.710",
  },
  "a kettle that drops out in the evening": {
    hoursApart: 3,
    days: [
      "0 0 0 0 0.11 0.11 0.11 0.11",
      "0 0 0 0 0.11 0.11 0.11 0.11",
      "0 0 0 0 0 0.22 0.33 0.33",
      "0 0 0 0.33 0.33 0 0 0",
      "0 0 0 0 0.11 0.11 0.11 0.22",
      "0 0 0 0 0 0 0 0.22",
      "0 0 0 0 0 0.11 0 0",
      "0 0 0 0 0 0.22 0.33 0.44",
      "0 0 0 0.11 0.11 0.22 0.33 0.33",
      "0 0 0 0 0 0 0.11 0.11",
      "0 0 0 0 0 0 0.11 0.11",
      "0 0 0 0.11 0.11 0.11 0.22 0.44",
      "0 0 0 0 0.11 0.11 0.33 0.44",
      "0 0 0 0 0 0 0.11 0.11",
    ],
    day: 3,
    use: "0.330",
  },
};

for (const [name, { hoursApart, days, day, use }] of Object.entries(MISLEADING)) {
  Deno.test(`a day that a short history misjudges has a note: ${name}`, async () => {
    const history = historyOf(hoursApart, days);
    const { days: uses, guesses } = await ask(history, "increase");
    assert.ok(uses[day].toFixed(3) === use || guesses.size > 0, `${uses[day]} is not ${use}`);
  });
}

/** Returns a day of hourly readings that rise by a half from `first`, with zeros at its end. */
const hourly = (first: number, zeros = 0) =>
  Array.from({ length: 24 }, (_, hour) => hour < 24 - zeros ? first + hour / 2 : 0).join(" ");

const CONVINCING = {
  "a boiler restarts each night, also where that is a single zero": {
    hoursApart: 8,
    days: ["0 2.19 2.2", "0 1.92 1.93", "0 2.18 2.19", "0 1.91 1.92", "0 2.19 2.2", "0 2.18 2.19"],
    day: 5,
    use: "2.190",
  },
  "an old total does not use all that it shows on its first day": {
    hoursApart: 7,
    days: ["0 0 8001.3 0", "0 8002.3 0", "0 8003.9 8007.1 0", "0 8009 0", "0 8011 8012 0"],
    day: 0,
    use: "0.000",
  },
  "a young total that has run through its nights goes on after a long dropout": {
    hoursApart: 1,
    days: [0, 0, 24, 0, 2, 2, 2, 0].map((zeros, day) => hourly(20 + 12 * day, zeros)),
    day: 3,
    use: "24.000",
  },
  "an error code is no value from which a counter rises": {
    hoursApart: 12,
    days: ["0+ 2.192+", "0+ 0.377+", "-1+ 1.819+", "0+ 1.351+", "0+ 1.788+"],
    day: 2,
    use: "1.819",
  },
};

for (const [name, { hoursApart, days, day, use }] of Object.entries(CONVINCING)) {
  Deno.test(`the other days correct what a reading's neighbours suggest: ${name}`, async () => {
    const history = historyOf(hoursApart, days);
    assert.equal((await ask(history, "increase")).days[day].toFixed(3), use);
  });
}
