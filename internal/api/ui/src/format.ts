// Formatting of numbers, durations and times.
import { now } from "./api";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const significant = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** Formats three significant digits and at most two decimals, so that a decaying rate eventually shows as 0. */
const short = (n: number): string => significant.format(Math.round(n * 100) / 100);

function scaled(n: number, step: number, units: string[]): string {
  let i = 0;
  for (; Math.abs(n) >= step * 0.9995 && i < units.length - 1; i++) n /= step;
  return short(n) + units[i];
}

/** Formats a count, such as "9,999", "12.3 k" or "4.56 M". A negative count is "unknown". */
export function count(n: number): string {
  if (n < 0) return "unknown";
  return n < 10_000 ? whole.format(n) : scaled(n, 1000, ["", " k", " M", " G", " T"]);
}

/** Formats a record count, such as "1 record" or "12.3 k records". A negative count is "unknown". */
export const records = (n: number): string => (n < 0 ? "unknown" : `${count(n)} ${n === 1 ? "record" : "records"}`);

export const exact = (n: number): string => (n < 0 ? "unknown" : whole.format(n));
export const perSecond = (n: number): string => (n > 0 && n < 10 ? short(n) : count(n)) + " /s";
export const bytes = (n: number): string => scaled(n, 1000, [" B", " kB", " MB", " GB", " TB"]);
export const bytesPerSecond = (n: number): string => bytes(n) + "/s";

/** Formats a duration, such as "0.4 s", "12 s", "3 min", "2 h 5 min" or "4 d". */
export function duration(seconds: number): string {
  if (seconds < 1) return seconds <= 0 ? "0 s" : short(Math.round(seconds * 10) / 10) + " s";
  if (seconds < 120) return Math.round(seconds) + " s";
  if (seconds < 7200) return Math.floor(seconds / 60) + " min";
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
  return Math.floor(seconds / 86_400) + " d";
}

/** Formats a recovery point. -1 is "unknown". Only exactly 0 is shown as "0 s", because it means that no record is missing. */
export function recoveryPoint(seconds: number): string {
  if (seconds < 0) return "unknown";
  return seconds > 0 && seconds < 0.1 ? "< 0.1 s" : duration(seconds);
}

/** Returns the time of day, such as "19:29:19". All times are in UTC, like those of the CLI and of the server's texts. */
export const timeOfDay = (ms: number): string => new Date(ms).toISOString().slice(11, 19);

const date = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

/** Formats a time, such as "19:29:19 UTC". The date is omitted for today. It rounds down, so a recovery point stays true. */
export function clock(text: string): string {
  const ms = Date.parse(text);
  return (date(ms) === date(now()) ? "" : date(ms) + " ") + timeOfDay(ms) + " UTC";
}

/** Formats the time before which the target has every record. The server omits it if it is unknown. */
export const recoveryTime = (text: string | undefined): string => (text ? clock(text) : "unknown");

export const plural = (n: number, one: string, many = one + "s"): string => `${whole.format(n)} ${n === 1 ? one : many}`;

/** Turns a lowercase phrase into a sentence. */
export const sentence = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1) + (/[.…]$/.test(text) ? "" : ".");

/** Joins the first names of a list, and counts the others. `total` is the length of the list if `names` is only a part. */
export const firstNames = (names: string[], total = names.length): string => names.slice(0, 10).join(", ") + (total > 10 ? ` and ${exact(total - 10)} more` : "");

export const partitionName = (p: { topic: string; partition: number }): string => `${p.topic}-${p.partition}`;
