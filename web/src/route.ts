// Addresses. They are fragments, so they also work in a report file.

import { signal } from "@preact/signals";

const read = (): URL => new URL(`muster:/${location.hash.replace(/^#\/*/, "")}`);

export const route = signal(read());
addEventListener("hashchange", () => {
  route.value = read();
});

export const param = (name: string): string => route.value.searchParams.get(name) ?? "";

/** Changes the query without a new entry in the browser's history. Empty values are removed. */
export function setParams(values: Record<string, string>): void {
  const url = read();
  for (const [name, value] of Object.entries(values)) {
    if (value) url.searchParams.set(name, value);
    else url.searchParams.delete(name);
  }
  history.replaceState(null, "", `#${url.pathname}${url.search}`);
  route.value = url;
}

export const runLink = (run: string): string => `#/runs/${run}`;
export const taskLink = (run: string, index: number): string => `${runLink(run)}/tasks/${index}`;
export const testLink = (project: string, name: string): string => `#/test?${new URLSearchParams({ project, name })}`;
export const workerLink = (name: string): string => `#/workers?${new URLSearchParams({ name })}`;
