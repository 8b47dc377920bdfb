// The header of every page, the theme, and the key for searching.

import { effect, signal } from "@preact/signals";
import type { ComponentChildren, VNode } from "preact";

const system = matchMedia("(prefers-color-scheme: dark)");
export const dark = signal(system.matches);
system.addEventListener("change", () => {
  dark.value = system.matches;
});

try {
  const chosen = localStorage.getItem("theme");
  if (chosen) dark.value = chosen === "dark";
} catch {
  // CI servers show reports in a sandbox without storage. The system's theme then applies.
}

effect(() => {
  document.documentElement.dataset.theme = dark.value ? "dark" : "light";
});

function switchTheme(): void {
  dark.value = !dark.value;
  localStorage.setItem("theme", dark.value ? "dark" : "light");
}

addEventListener("keydown", (event) => {
  const search = document.querySelector<HTMLElement>("input[type=search]");
  if (event.key !== "/" || !search || event.target instanceof HTMLInputElement) return;
  event.preventDefault();
  search.focus();
});

type Props = { nav?: ComponentChildren; extra?: ComponentChildren; children: ComponentChildren };

export function Frame({ nav, extra, children }: Props): VNode {
  return (
    <>
      <header>
        <strong>muster</strong>
        {nav && <nav>{nav}</nav>}
        <span class="end">
          {extra}{" "}
          <button type="button" onClick={switchTheme}>
            {dark.value ? "Light" : "Dark"} theme
          </button>
        </span>
      </header>
      <main>{children}</main>
    </>
  );
}
