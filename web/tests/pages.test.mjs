// Every page and the API, on a cluster with real runs.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { after, before, test } from "node:test";
import { gate, HOSTILE, jobs, SHOP } from "./samples.mjs";
import { inspect, launch, open, Project, shows, until } from "./support.mjs";

const project = new Project({ ...SHOP, "hostile.jsonl": HOSTILE });
let browser, context, site, printed;
const api = async (path) => (await fetch(`${site}/api/v1/${path}`)).json();

before(async () => {
  await project.cluster(() => " --allow-host muster.test");
  project.worker("worker-1", " --slots 2");
  project.worker("worker-2", " --slots 3");
  const leader = await until(() => project.leader());
  site = `http://${project.nodes.find((node) => node !== leader).address}`;
  await until(async () => (await api("workers")).workers.length === 2);
  for (const id of ["pr-410", "pr-411"]) await project.run(`run --python PYTHON --run-id ${id} -- -k discount`, 1);
  printed = await project.run("run --python PYTHON --run-id nightly", 1);
  await project.run("run --cmds hostile.jsonl --run-id odd-names", 1);
  project.write(
    "live.jsonl",
    jobs({ migrate: `echo first; ${gate(project, "go")}; echo second; ${gate(project, "never")}` }),
  );
  project.start("run --cmds live.jsonl --run-id live");
  project.start("run --cmds live.jsonl --run-id training --needs gpu=1");
  await until(async () => (await api("runs/live")).ledger.leased && (await api("runs/training")).sealed);
  await project.run("backup create ../backups");
  browser = await launch();
  context = await browser.newContext();
});

after(async () => {
  await browser?.close();
  await project.stop();
});

async function visit(t, hash) {
  const page = await open(context, `${site}/#/${hash}`);
  t.after(() => page.close());
  return page;
}

for (const [name, hash, ...texts] of [
  ["now", "", "no connected worker can run", "nightly"],
  ["runs", "runs", "201 failed"],
  ["run", "runs/nightly", "Exit code 1", "200 failed", "fixture database", "after KeyError", "before the first task"],
  ["task", "runs/nightly/tasks/240", "assert 85 == 80", "the test's", "Passed in 0 of 3 runs"],
  ["queue", "queue", "1 stuck", "gpu=1"],
  ["cluster", "cluster", "1 coordinator may still be lost", "muster recover", /s ago$/],
]) {
  test(`page ${name}`, async (t) => {
    const page = await visit(t, hash);
    for (const text of texts) await shows(page, text);
    await inspect(page, name);
  });
}

test("the keyboard leads from the printed link to a test's history", async () => {
  const page = await open(context, printed.match(/http:\S+/)[0]);
  await shows(page, "241 tasks");
  await page.keyboard.press("/");
  await page.keyboard.type("discount");
  await shows(page, /^1 task$/);
  for (const key of ["Tab", "Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await page.getByText("History of this test").press("Enter");
  await shows(page, "Durations by kind of machine");
  await inspect(page, "test");
  await page.close();
});

test("a log has colours and search", async (t) => {
  const page = await visit(t, "runs/nightly/tasks/240");
  assert.equal(await page.locator("pre .c2").innerText(), "coupon accepted");
  await page.getByRole("searchbox").fill("ROUND(100 *");
  await shows(page, /^1 line$/);
  assert.equal(await page.locator("mark").innerText(), "round(100 *");
});

test("eight tabs load, and their logs grow", async (t) => {
  const pages = await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map(() => visit(t, "runs/live")));
  for (const page of pages) await shows(page, "migrate");
  for (const page of pages) await page.getByText("migrate").click();
  for (const page of pages) await shows(page, /^first$/);
  project.write("go", "");
  for (const page of pages) await until(async () => (await page.locator("pre").innerText()) === "first\nsecond\n");
});

test("hostile names and logs stay text", async (t) => {
  for (const hash of ["runs/odd-names", "runs/odd-names/tasks/0"]) {
    const page = await visit(t, hash);
    await shows(page.locator("pre"), "<img src=x");
    assert(!(await page.locator("main").innerText()).includes("\u202e"));
    assert.equal(await page.locator("main :is(img, script, [href^=javascript])").count(), 0);
    assert.equal(await page.evaluate(() => window.ran), undefined);
    await inspect(page, "hostile");
  }
});

test("page workers follows a quarantine", async (t) => {
  const page = await visit(t, "workers");
  await shows(page, "worker-2");
  await project.run("quarantine worker-2 --reason overheats");
  await shows(page, "overheats");
  await inspect(page, "workers");
});

test("foreign hosts and origins are refused", async () => {
  for (const [status, headers] of [
    [403, { host: "other.test" }],
    [403, { host: "127.0.0.1.other.test" }],
    [403, { origin: "http://other.test" }],
    [403, { origin: "null" }],
    [403, { "sec-fetch-site": "same-site", "sec-fetch-dest": "script" }],
    [200, { host: "Muster.test:80" }],
    [200, { host: "[::1]:80" }],
    [200, { origin: site }],
  ]) {
    const [response] = await once(http.get(`${site}/api/v1/runs`, { headers }), "response");
    assert.equal(response.resume().statusCode, status, JSON.stringify(headers));
    assert(!Object.keys(response.headers).some((name) => name.startsWith("access-control")));
  }
});

test("cursors give the tasks of --output json, each once", async () => {
  const lines = (await project.run("tasks nightly --output json")).trim().split("\n");
  const all = lines.map((line) => JSON.parse(line)).map(({ v, type, ...task }) => task);
  const wall = (task) => task.attempts.at(-1).wall_us;
  for (const [query, expected] of [
    ["", all],
    ["sort=duration", all.toSorted((a, b) => wall(b) - wall(a))],
    ["result=failed,crashed&name=prices", [all[240]]],
    [`cause=${all[0].cause}`, all.slice(0, 200)],
  ]) {
    const found = [];
    for (let cursor = ""; cursor !== null;) {
      const page = await api(`runs/nightly/tasks?limit=40&${query}${cursor}`);
      found.push(...page.tasks);
      cursor = page.next && `&cursor=${page.next}`;
    }
    assert.deepEqual(found, expected);
  }
  const first = await api("runs?live=false&limit=3");
  assert.deepEqual(
    (await api(`runs?cursor=${first.next}`)).runs.map(({ run }) => run),
    ["pr-410"],
  );
});

test("the end of pytest is read from the workers", async () => {
  assert.deepEqual(await api("runs/nightly/ends"), { ends: [] });
});

test("ranges of an output split no character", async () => {
  const texts = [];
  for (let part = { next: 0, more: true }; part.more; texts.push(part.text)) {
    part = await api(`runs/odd-names/tasks/1/output?limit=4&offset=${part.next}`);
  }
  assert.deepEqual(texts, ["aä", "öü", "€"]);
});

test("wrong requests name their mistake", async () => {
  for (const [path, status, detail] of [
    ["runs/nothing", 404, /no run "nothing"/],
    ["runs/nightly/tasks/999", 404, /no task 999/],
    ["runs/nightly/tasks/x", 400, /`x`/],
    ["runs/nightly/tasks?result=red", 400, /passed, flaky/],
    ["runs/nightly/tasks?reslt=failed", 400, /reslt/],
    ["runs/nightly/events?after=999", 400, /beyond/],
    ["runs?limit=0", 400, /from 1 to 1000/],
  ]) {
    const problem = await api(path);
    assert.equal(problem.status, status, path);
    assert.match(problem.detail, detail);
  }
});
