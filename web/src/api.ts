// Requests to the HTTP API. The types are made from its OpenAPI document.

import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import type { components } from "./schema";

export type Api = components["schemas"];
export type Answer<T> = T & { stale_as_of?: number };
export type Row = [
  index: number,
  name: string,
  word: string,
  attempts: number,
  wallUs: number | null,
  worker: string,
  cause: string | null,
];
export type Loaded<T> = { data?: Answer<T>; error?: string };

/** Returns the milliseconds until an answer is loaded again, or null for never. */
export type Pace<T> = (data: T) => number | null;

export const POLL_MS = 2000;
const ANSWER_MS_MAX = 30_000;

/** Set while the user must sign in; the text says why the last try failed. */
export const signInNeeded = signal<string | null>(null);

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export async function request(path: string, init: RequestInit = {}): Promise<Response> {
  const signal = AbortSignal.any([AbortSignal.timeout(ANSWER_MS_MAX), ...(init.signal ? [init.signal] : [])]);
  const response = await fetch(`api/v1/${path}`, { ...init, signal }).catch(() => {
    throw new ApiError(503, "The server does not answer.");
  });
  if (response.ok) return response;
  if (response.status === 401) signInNeeded.value ??= "";
  // A load balancer's own error page is not JSON.
  const problem: { detail: string } = await response.json().catch(() => ({ detail: `HTTP ${response.status}` }));
  throw new ApiError(response.status, problem.detail);
}

export async function get<T>(path: string, signal: AbortSignal): Promise<Answer<T>> {
  return (await request(path, { signal })).json();
}

/** Repeats `step` after the milliseconds that it returns, and after passing errors. Returns the function that stops it. */
export function poll(step: (signal: AbortSignal) => Promise<number | null>, failed: (why: string) => void): () => void {
  const abort = new AbortController();
  const repeat = async (first: boolean): Promise<void> => {
    if (abort.signal.aborted) return;
    let wait: number | null = 500;
    try {
      if (first || !document.hidden) wait = await step(abort.signal);
    } catch (error) {
      if (!abort.signal.aborted) failed((error as Error).message);
      wait = error instanceof ApiError && [400, 401, 403].includes(error.status) ? null : POLL_MS;
    }
    if (wait !== null) setTimeout(repeat, wait, false);
  };
  void repeat(true);
  return () => abort.abort();
}

/** Loads a path, and again and again while `live`. A new `version` loads it at once. */
export function useApi<T>(path: string, live: boolean | Pace<T>, version: unknown = null): Loaded<T> {
  const [state, setState] = useState<Loaded<T>>({});
  useEffect(() => {
    const step = async (signal: AbortSignal): Promise<number | null> => {
      const data = await get<T>(path, signal);
      setState({ data });
      if (typeof live === "function") return live(data);
      return live || data.stale_as_of !== undefined ? POLL_MS : null;
    };
    return poll(step, (error) => setState((before) => ({ ...before, error })));
  }, [path, live, version]);
  return state;
}

/** The latest health of the cluster. */
export const health = signal<Loaded<Api["Health"]>>({});
