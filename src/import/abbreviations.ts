/**
 * Reads the abbreviation of a time zone, such as CST. Alone it says nothing, since Chicago, Havana
 * and Shanghai all use that one.
 */
import { Zone } from "../platform/time/buckets.ts";
import { DAY_MS } from "./repeated_hour.ts";

/**
 * The abbreviations of the tz database and other usual ones, by the runtime's English name of the
 * time. The runtime knows which zone has which time, but lacks many abbreviations in every locale.
 */
export const ABBREVIATIONS: Readonly<Record<string, string>> = {
  "Alaska Daylight Time": "AKDT",
  "Alaska Standard Time": "AKST",
  "American Samoa Standard Time": "SST",
  "Arabian Standard Time": "AST",
  "Argentina Standard Time": "ART",
  "Atlantic Daylight Time": "ADT",
  "Atlantic Standard Time": "AST",
  "Australian Central Daylight Time": "ACDT",
  "Australian Central Standard Time": "ACST",
  "Australian Eastern Daylight Time": "AEDT",
  "Australian Eastern Standard Time": "AEST",
  "Australian Western Daylight Time": "AWDT",
  "Australian Western Standard Time": "AWST",
  "Brasilia Standard Time": "BRT",
  "Brasilia Summer Time": "BRST",
  "British Summer Time": "BST",
  "Central Africa Time": "CAT",
  "Central Daylight Time": "CDT",
  "Central European Standard Time": "CET MET MEZ",
  "Central European Summer Time": "CEST MEST MESZ",
  "Central Indonesia Time": "WITA",
  "Central Standard Time": "CST",
  "Chamorro Standard Time": "CHST",
  "Chile Standard Time": "CLT",
  "Chile Summer Time": "CLST",
  "China Standard Time": "CST",
  "Colombia Standard Time": "COT",
  "Cuba Daylight Time": "CDT",
  "Cuba Standard Time": "CST",
  "East Africa Time": "EAT",
  "Eastern Daylight Time": "EDT",
  "Eastern European Standard Time": "EET OEZ",
  "Eastern European Summer Time": "EEST OESZ",
  "Eastern Indonesia Time": "WIT",
  "Eastern Standard Time": "EST",
  "Gulf Standard Time": "GST",
  "Hawaii-Aleutian Daylight Time": "HDT HADT",
  "Hawaii-Aleutian Standard Time": "HST HAST",
  "Hong Kong Standard Time": "HKT",
  "India Standard Time": "IST",
  "Indochina Time": "ICT",
  "Irish Standard Time": "IST",
  "Israel Daylight Time": "IDT",
  "Israel Standard Time": "IST",
  "Japan Standard Time": "JST",
  "Korean Standard Time": "KST",
  "Malaysia Time": "MYT",
  "Mexican Pacific Daylight Time": "MDT",
  "Mexican Pacific Standard Time": "MST",
  "Moscow Standard Time": "MSK",
  "Moscow Summer Time": "MSD",
  "Mountain Daylight Time": "MDT",
  "Mountain Standard Time": "MST",
  "Nepal Time": "NPT",
  "New Zealand Daylight Time": "NZDT",
  "New Zealand Standard Time": "NZST",
  "Newfoundland Daylight Time": "NDT",
  "Newfoundland Standard Time": "NST",
  "North Korea Time": "KST",
  "Pacific Daylight Time": "PDT",
  "Pacific Standard Time": "PST",
  "Pakistan Standard Time": "PKT",
  "Peru Standard Time": "PET",
  "Philippine Standard Time": "PST PHT",
  "Singapore Standard Time": "SGT",
  "South Africa Standard Time": "SAST",
  "Taiwan Standard Time": "CST",
  "Volgograd Standard Time": "MSK",
  "Volgograd Summer Time": "MSD",
  "West Africa Time": "WAT",
  "Western European Standard Time": "WET WEZ",
  "Western European Summer Time": "WEST WESZ",
  "Western Indonesia Time": "WIB",
  "Yukon Time": "MST",
};

/** The runtime has no names for the times of these zones, so a neighbour stands in. */
const NEIGHBOURS: Readonly<Record<string, string>> = {
  "asia/famagusta": "Asia/Nicosia",
  "europe/guernsey": "Europe/London",
  "europe/isle_of_man": "Europe/London",
  "europe/jersey": "Europe/London",
  "europe/kirov": "Europe/Moscow",
};

const KNOWN = new Set(Object.values(ABBREVIATIONS).flatMap((it) => it.split(" ")));

const ENDING = /(?<=\d|\d\s?[AP]M)\s*\(?([A-Z]{2,5})\)?$/i;

/** The days on which a zone is asked, around that of the time: the nearest, and then a year. */
const NEAR_DAYS = [-1, 2];
const FAR_DAYS = [60, 120, 180, 240, 300, 360].flatMap((days) => [-days, days]);

const MOST_DAYS_KEPT = 1_000;

/** Splits `2025-03-08 16:30 CST`. Returns undefined for any other ending, also for UTC and GMT. */
export function splitAbbreviation(text: string): [time: string, abbreviation: string] | undefined {
  // Most times have a digit there, or end in AM or PM, which spares them the search.
  if (text.charAt(text.length - 2) <= "9" || text.endsWith("M")) return undefined;
  const ending = ENDING.exec(text.slice(-16));
  if (ending === null || /^(UTC|GMT|[AP]M)$/i.test(ending[1])) return undefined;
  return [text.slice(0, -ending[0].length), ending[1].toUpperCase()];
}

/** Returns true if only an abbreviation gives the time's zone, and no offset before it. */
export function isAbbreviated(text: string): boolean {
  const [time] = splitAbbreviation(text) ?? [];
  return time !== undefined &&
    !/:\d\d([.,]\d+)? ?([AP]M )?(GMT|UTC)?([+-]\d\d?(:?\d\d)?|Z)$/i.test(time);
}

export function isAbbreviation(letters: string): boolean {
  return KNOWN.has(letters);
}

export class ZoneAbbreviations {
  readonly #zone: Zone;
  readonly #names: Intl.DateTimeFormat;
  readonly #offsets = new Map<string, number[]>();

  constructor(name: string) {
    const timeZone = NEIGHBOURS[name.toLowerCase()] ?? name;
    this.#zone = new Zone(timeZone);
    this.#names = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "long" });
  }

  /**
   * Returns undefined if the zone does not use the abbreviation within a year of that time.
   * A logger that keeps winter time all year writes CST in July, and means it.
   */
  momentOf(local: number, abbreviation: string): number | undefined {
    const day = Math.floor(local / DAY_MS);
    const key = `${day}${abbreviation}`;
    let offsets = this.#offsets.get(key);
    if (offsets === undefined) {
      const on = (days: number) => this.#offsetOn(day + days, abbreviation);
      offsets = NEAR_DAYS.flatMap(on);
      if (offsets.length === 0) offsets = FAR_DAYS.flatMap(on).slice(0, 1);
      if (this.#offsets.size === MOST_DAYS_KEPT) this.#offsets.clear();
      this.#offsets.set(key, offsets);
    }
    // Moscow has changed its offset and kept its abbreviation.
    const ms = offsets.find((ms) => this.#zone.offsetAt(local - ms).ms === ms) ?? offsets[0];
    return ms === undefined ? undefined : local - ms;
  }

  #offsetOn(day: number, abbreviation: string): number[] {
    const at = day * DAY_MS;
    const name = this.#names.formatToParts(at).find(({ type }) => type === "timeZoneName")!.value;
    const isUsed = ABBREVIATIONS[name]?.split(" ").includes(abbreviation);
    return isUsed ? [this.#zone.offsetAt(at).ms] : [];
  }
}
