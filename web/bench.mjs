// Prints the figures of the web pages in docs/performance.md: MUSTER_BINARY=/path/to/muster node bench.mjs

import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { launch, open, Project, until } from "./tests/support.mjs";

const adapter = (name, tests) =>
  `[adapters.${name}]\nlist = "seq -f 'tests/test_orders.py::test_%.0f' ${tests}"\nrun = ["sh", "tap.sh", "{ids}"]\nparse = "tap"\nbatch = 100\n`;
const project = new Project({
  "muster.toml": adapter("large", 100_000) + adapter("huge", 1_000_000),
  "live.txt": "echo begun; sleep 5\n",
  // One test in 10,000 fails. While the file `slow` exists, a batch takes up to a minute.
  "tap.sh": `[ -e slow ] && sleep $(($$ % 60))
exec awk 'BEGIN { for (i = 1; i < ARGC; i++) print (ARGV[i] ~ /7777$/ ? "not " : "") "ok " i " - " ARGV[i]; print "1.." ARGC-1 }' "$@"`,
});
const browser = await launch();
const print = (name, values, unit) =>
  console.log(`${name}: ${values.map((value) => value.toFixed(1)).join(", ")} ${unit}`);

async function thrice(measure) {
  return [await measure(), await measure(), await measure()];
}

/** Returns the time from the navigation until all parts of the page have their data. */
async function opening(url) {
  const page = await open(browser, url);
  const ready = () =>
    document.querySelector("li.row a") && !document.querySelector("[aria-busy=true]") && performance.now();
  const ms = await (await page.waitForFunction(ready)).jsonValue();
  await page.close();
  return ms;
}

async function scrolling(url) {
  const page = await open(browser, url);
  await page.locator("li.row a").first().scrollIntoViewIfNeeded();
  await until(async () => (await page.locator("[aria-busy=true]").count()) === 0);
  const rate = await page.locator(".rows").evaluate(async (rows) => {
    rows.scrollIntoView();
    const began = await new Promise(requestAnimationFrame);
    for (let frame = 0; frame < 300; frame++) {
      rows.scrollTop = 7_000_000 + frame * 60;
      await new Promise(requestAnimationFrame);
    }
    return 300_000 / (performance.now() - began);
  });
  await page.close();
  return rate;
}

/** Returns the process's use of a processor over 30 s, in percent. */
async function load(pid) {
  const ticks = () =>
    readFileSync(`/proc/${pid}/stat`, "utf8")
      .split(" ")
      .slice(13, 15)
      .reduce((sum, text) => sum + Number(text), 0);
  const before = ticks();
  await pause(30_000);
  return (ticks() - before) / 30;
}

/** Compares each time with watchers with the times before and after it, because the load drifts. */
async function watching(url, pid) {
  const without = [await load(pid)];
  const added = await thrice(async () => {
    const pages = await Promise.all(Array.from({ length: 10 }, () => open(browser, url)));
    for (const page of pages) await page.locator(".timeline").waitFor();
    const watched = await load(pid);
    for (const page of pages) await page.close();
    without.push(await load(pid));
    return watched - (without.at(-1) + without.at(-2)) / 2;
  });
  print("leader without watchers", without, "% of a core");
  print("ten watchers add", added, "% of a core");
}

try {
  await project.cluster();
  project.worker("worker-0", " --slots 2");
  const leader = await until(() => project.leader());
  const [site, follower] = [leader, project.nodes.find((node) => node !== leader)].map(
    (node) => `http://${node.address}`,
  );
  const api = async (path, at = site) => (await fetch(`${at}/api/v1/${path}`)).json();

  const live = project.start("run --shell --cmds live.txt --run-id live");
  await until(async () => (await api("runs/live/tasks/0/output")).text);
  print(
    "first bytes of a live log, through a follower",
    await thrice(async () => {
      const began = performance.now();
      await until(async () => (await api("runs/live/tasks/0/output", follower)).text);
      return performance.now() - began;
    }),
    "ms",
  );
  await live.ended;

  await project.run("run --framework large --workspace none --run-id large", 1);
  await project.run("report large --html large.html");
  print("100,000 results open from a node", await thrice(() => opening(`${site}/#/runs/large`)), "ms");
  print("100,000 results open from a file", await thrice(() => opening(`file://${project.dir}/large.html`)), "ms");

  const huge = project.start("run --framework huge --workspace none --run-id huge");
  while (huge.exitCode === null && !((await api("runs/huge")).ledger?.passed > 500_000)) await pause(200);
  if (huge.exitCode !== null) throw new Error(huge.text);
  project.write("slow", "");
  print("scrolling 1,000,000 rows", await thrice(() => scrolling(`${site}/#/runs/huge`)), "frames/s");
  for (let at = 1; at < 200; at++) project.worker(`worker-${at}`, " --slots 1");
  await until(async () => (await api("workers")).workers.length === 200);
  await pause(30_000);
  const now = await until(() => project.leader());
  await watching(`http://${now.address}/#/runs/huge`, now.process.pid);
} finally {
  await browser.close();
  await project.stop();
}
