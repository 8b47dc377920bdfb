// Numbers, times and foreign text, as people read them.

const NUMBER = new Intl.NumberFormat("en");
const DATE = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

export const number = (value: number): string => NUMBER.format(value);
export const count = (value: number, noun: string): string => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const date = (ms: number): string => DATE.format(ms);
export const words = (word: string): string => word.replaceAll("_", " ");

export function duration(us: number | null | undefined): string {
  if (us == null) return "";
  if (us < 999_500) return `${(us / 1e3).toFixed(us < 9_950 ? 1 : 0)} ms`;
  if (us < 59_950_000) return `${(us / 1e6).toFixed(1)} s`;
  const seconds = Math.round(us / 1e6);
  if (seconds < 3600) return `${Math.floor(seconds / 60)} m ${seconds % 60} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} m`;
}

/** Shows control characters and direction marks as escapes, so that they cannot hide or reorder text. */
export function visible(text: string): string {
  return text.replace(/(?![\n\t\u200c]|\u200d)[\p{Cc}\p{Cf}]/gu, (c) => `\\u{${c.codePointAt(0)?.toString(16)}}`);
}

/** Returns a muster command for a shell. */
export function command(args: string[], addresses: string[] = []): string {
  const quote = (word: string): string =>
    /^[\w./:,=@+-]+$/.test(word) ? word : `'${visible(word).replaceAll("'", "'\\''")}'`;
  const cluster = addresses.length > 0 ? ["--cluster", addresses.join(",")] : [];
  return ["muster", ...args, ...cluster].map(quote).join(" ");
}

/** Returns a project's name without the hash that tells equal names apart. */
export const projectName = (project: string): string => visible(project.replace(/-[0-9a-f]{16}$/, ""));
