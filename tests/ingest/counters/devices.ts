/** Simulated counters, read for many days, whose true use is known. */
export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
export const START = Date.UTC(2024, 0, 1);

/** Returns a number from 0 up to 1. */
type Draw = () => number;

/** Draws one day, and returns what has been used by each hour of it. */
type Habit = (draw: Draw, day: number) => (hour: number) => number;

const share = (hour: number, from: number, to: number) =>
  Math.min(1, Math.max(0, (hour - from) / (to - from)));
const summer = (day: number) => (1 - Math.cos(2 * Math.PI * day / 365)) / 2;
const heating = (kwh: number, standby: number) => (hour: number) =>
  hour < 5.5 ? 0 : kwh + standby * share(hour, 6, 23);
const boilings = (hours: number[]) => (hour: number) =>
  0.11 * hours.filter((at) => at <= hour).length;

const HABITS = {
  boiler: (draw) => heating(1.9 + 0.3 * draw(), 0.02),
  "boiler without standby": (draw) => heating(1.9 + 0.3 * draw(), 0),
  "boiler with identical days": () => heating(2, 0.01),
  "boiler that follows the seasons": (_, day) => heating(6 - 4 * summer(day), 0.02),
  "boiler with idle days": (draw) => draw() < 0.3 ? () => 0 : heating(1.9 + 0.3 * draw(), 0.02),
  "boiler with standby at night": (draw) => {
    const heat = heating(1.9 + 0.3 * draw(), 0);
    return (hour) => heat(hour) + 0.002 * hour;
  },
  "boiler that needs more each day": (_, day) => heating(2 + day / 10, 0.02),
  timer: () => heating(1.5, 0),
  kettle: (draw) => boilings(Array.from({ length: Math.floor(5 * draw()) }, () => 6 + 15 * draw())),
  "kettle used once on most days": (draw) => boilings(draw() < 0.9 ? [7 + draw()] : [7, 16]),
  inverter: (draw, day) => {
    const [kwh, hours] = [(4 + 26 * summer(day)) * (0.05 + draw()), 4 + 4 * summer(day)];
    return (hour) => kwh * (1 - Math.cos(Math.PI * share(hour, 12 - hours, 12 + hours))) / 2;
  },
  house: (draw) => {
    const [base, cooking] = [0.2 + 0.2 * draw(), 3 * draw()];
    return (hour) => base * hour + cooking * share(hour, 18, 19);
  },
  rain: (draw) => {
    const [weather, amount, from] = [draw(), draw(), 20 * draw()];
    if (weather < 0.04) return (hour) => hour < 21 ? 0 : 25 + 30 * amount * share(hour, 21, 24);
    return (hour) => weather < 0.4 ? (1 + amount) * share(hour, from, from + 3) : 0;
  },
} satisfies Record<string, Habit>;

/** The chance of each fault is for one day. */
interface Faults {
  /** It reads zero from dusk to dawn. */
  readonly isOffAtNight?: boolean;
  /** Its logger averages, so the reading at a restart is a part of the one before. */
  readonly isAveraged?: boolean;
  readonly failedRead?: number;
  readonly dropout?: number;
  /** A dropout of up to ten days. */
  readonly longDropout?: number;
  readonly silence?: number;
  readonly wild?: number;
  /** A message arrives twice. */
  readonly repeat?: number;
  readonly replaced?: number;
}

export interface Device extends Faults {
  readonly habit: keyof typeof HABITS;
  /** The value that a total begins with. Without it, the counter restarts at midnight. */
  readonly total?: number;
  readonly minutes: number;
}

/** A counter that shows what each draw has taken, such as a tap's. */
export interface Tap {
  readonly drawsADay: number;
  /** It shows a draw until the next one, and not for one reading. */
  readonly holds?: boolean;
  readonly minutes: number;
}

export interface History {
  readonly readings: (readonly [at: number, value: number])[];
  /** The use of each day. It counts when the next true reading shows it. */
  readonly days: number[];
}

/** Every second draw is followed at once by a smaller one and a zero, as in 50, 30, 0. */
function simulateTap({ drawsADay, holds, minutes }: Tap, days: number, draw: Draw): History {
  const history: History = { readings: [], days: Array(days).fill(0) };
  const coming = [0];
  let shown = 0;
  for (let at = START + 7_000; at < START + days * DAY; at += minutes * MINUTE) {
    if (coming.length === 0 && draw() < drawsADay * minutes * MINUTE / DAY) {
      const litres = Math.round(20 + 60 * draw());
      const end = draw() < 0.5 ? [Math.round(0.6 * (shown || litres)), 0] : [0];
      coming.push(...holds ? [...end, litres] : [litres, ...end]);
    }
    history.days[Math.floor((at - START) / DAY)] += coming[0] ?? 0;
    shown = coming.shift() ?? shown;
    history.readings.push([at, shown]);
  }
  return history;
}

export function simulate(device: Device | Tap, days: number, draw: Draw): History {
  if ("drawsADay" in device) return simulateTap(device, days, draw);
  const { habit, total, minutes, isOffAtNight } = device;
  const history: History = { readings: [], days: Array(days).fill(0) };
  const happens = (chance = 0) => draw() < chance * minutes * MINUTE / DAY;
  let [carried, shown] = [total ?? 0, undefined as number | undefined];
  let [zerosUntil, silentUntil, calmUntil] = [0, 0, START + DAY];
  let at = START + 7_000;
  let lastValue = 0;
  for (let day = 0; day < days; day++) {
    const usedBy = HABITS[habit](draw, day);
    if (total === undefined && shown !== undefined) shown = 0;
    for (; at < START + (day + 1) * DAY; at += minutes * MINUTE) {
      const hour = (at - START) / HOUR % 24;
      // Faults do not overlap, and the last two days have none, since nobody could see through those.
      const isCalm = at < calmUntil || day >= days - 2;
      const lasting = (ms: number) => {
        const end = Math.min(at + ms, START + (days - 2) * DAY);
        calmUntil = end + 4 * minutes * MINUTE;
        return end;
      };
      let wrong: number | undefined;
      if (isCalm) wrong = undefined;
      else if (happens(device.failedRead)) zerosUntil = lasting(1);
      else if (happens(device.dropout)) zerosUntil = lasting((2 + 6 * draw()) * minutes * MINUTE);
      else if (happens(device.longDropout)) zerosUntil = lasting(10 * DAY * draw());
      else if (hour > 6 && hour < 12 && happens(device.silence)) {
        silentUntil = lasting(8 * HOUR * draw());
      } else if (happens(device.wild)) {
        wrong = [655_350, 4_294_967.295, -1][Math.floor(3 * draw())];
        lasting(1);
      } else if (happens(device.replaced) && shown! > 100) {
        [carried, shown] = [-usedBy(hour), 0];
        lasting(20 * DAY);
      }
      if (at < silentUntil) continue;
      const isDark = isOffAtNight && Math.abs(hour - 12) > 4.5 + 4 * summer(day);
      const isRestart = isOffAtNight ? isDark : hour < minutes / 60;
      if (device.isAveraged && isRestart && lastValue > 0) {
        wrong ??= lastValue * Math.floor(8 * draw()) / 8;
      }
      if (at < zerosUntil || isDark) wrong ??= 0;
      const value = wrong ?? Math.round(1_000 * (carried + usedBy(hour))) / 1_000;
      lastValue = wrong === undefined ? value : 0;
      history.readings.push([at, value]);
      if (happens(device.repeat)) history.readings.push([at + 1, value]);
      if (wrong !== undefined) continue;
      history.days[day] += value - (shown ?? (total === undefined && isOffAtNight ? 0 : value));
      shown = value;
    }
    if (total !== undefined) carried += usedBy(24);
  }
  return history;
}

const DAILY: Omit<Device, "minutes">[] = [
  ...Object.keys(HABITS).filter((habit) => habit !== "rain").map((habit) => ({
    habit: habit as Device["habit"],
  })),
  { habit: "inverter", isOffAtNight: true },
  { habit: "boiler", wild: 0.1, repeat: 2, silence: 0.05 },
  { habit: "kettle", wild: 0.1, repeat: 2 },
  { habit: "inverter", isOffAtNight: true, wild: 0.1, repeat: 2 },
  { habit: "house", wild: 0.1, repeat: 2 },
];

const TOTALS: Omit<Device, "minutes">[] = [
  { habit: "house", total: 5_000 },
  { habit: "house", total: 5_000, failedRead: 0.5, dropout: 0.3, silence: 0.1, repeat: 2 },
  { habit: "house", total: 5_000, wild: 0.2, dropout: 0.1, repeat: 2 },
  { habit: "house", total: 5_000, dropout: 0.1, replaced: 0.01 },
  { habit: "house", total: 20, dropout: 0.2, longDropout: 0.05 },
  { habit: "house", total: 5_000, isOffAtNight: true },
  { habit: "boiler", total: 5_000, isOffAtNight: true },
  { habit: "inverter", total: 8_000, isOffAtNight: true },
  { habit: "inverter", total: 8_000, isOffAtNight: true, wild: 0.1, replaced: 0.01 },
  { habit: "inverter", total: 10, isOffAtNight: true, longDropout: 0.02 },
  { habit: "kettle", total: 30, dropout: 0.3, wild: 0.05 },
  { habit: "boiler with idle days", total: 900, dropout: 0.3, longDropout: 0.02 },
];

/** A daily counter with false zeros is of neither kind, so only a guess can be right. */
const UNDECLARABLE: Omit<Device, "minutes">[] = [
  { habit: "boiler", failedRead: 0.3, dropout: 0.2 },
  { habit: "kettle", failedRead: 0.3, dropout: 0.2 },
  { habit: "inverter", isOffAtNight: true, failedRead: 0.3, dropout: 0.3 },
  { habit: "house", failedRead: 0.3, dropout: 0.3 },
];

/** Counters that restart, but whose readings can mislead even if that is declared. */
export const MISLEADING: (Omit<Device, "minutes"> | Omit<Tap, "minutes">)[] = [
  { habit: "inverter", isAveraged: true },
  { habit: "inverter", isAveraged: true, isOffAtNight: true },
  { habit: "inverter", isAveraged: true, wild: 0.1, repeat: 2, dropout: 0.2 },
  { habit: "house", isAveraged: true },
  { habit: "boiler", isAveraged: true },
  { habit: "rain", isAveraged: true },
  { habit: "rain" },
  { habit: "rain", wild: 0.1, repeat: 2 },
  { drawsADay: 1 },
  { drawsADay: 8 },
  { drawsADay: 1, holds: true },
  { drawsADay: 8, holds: true },
];

/** Each other kind of device, with the figure that declares it. */
export const KINDS = [
  ...DAILY.map((device) => ({ device, declared: "increase_resetting" as const })),
  ...TOTALS.map((device) => ({ device, declared: "increase_total" as const })),
  ...UNDECLARABLE.map((device) => ({ device, declared: undefined })),
];
