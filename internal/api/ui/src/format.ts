// Formatting of numbers, durations and times.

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

const two = (n: number): string => String(n).padStart(2, "0");

/** Formats a time in the browser's time zone. The date is omitted for today. */
export function clock(text: string, today: Date): string {
  const t = new Date(text);
  const time = `${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}`;
  return t.toDateString() === today.toDateString() ? time : `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())} ${time}`;
}

export const minute = (seconds: number): string => {
  const t = new Date(seconds * 1000);
  return `${two(t.getHours())}:${two(t.getMinutes())}`;
};

export const plural = (n: number, one: string, many = one + "s"): string => `${whole.format(n)} ${n === 1 ? one : many}`;

/** Turns a lowercase phrase into a sentence. */
export const sentence = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1) + (/[.…]$/.test(text) ? "" : ".");

/** Joins the first names of a list, and counts the others. `total` is the length of the list if `names` is only a part. */
export const firstNames = (names: string[], total = names.length): string => names.slice(0, 10).join(", ") + (total > 10 ? ` and ${exact(total - 10)} more` : "");
