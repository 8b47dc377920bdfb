// One machine: causes in all reports, report files, and `muster open`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { after, before, test } from "node:test";
import { gate, HOSTILE, jobs, SHOP } from "./samples.mjs";
import { inspect, launch, open, Project, shows, until } from "./support.mjs";

const project = new Project({ ...SHOP, "hostile.jsonl": HOSTILE });
const read = (name) => readFileSync(`${project.dir}/${name}`, "utf8");
const times = (text, part) => text.split(part).length - 1;
let browser;

before(async () => {
  browser = await launch();
});

after(async () => {
  await browser.close();
  await project.stop();
});

test("a broken fixture is one cause everywhere", async () => {
  const terminal = await project.run("run --python PYTHON --run-id shop", 1);
  await project.run("report shop --html r.html --markdown r.md --junit r.xml --json r.json --csv r.csv");
  const { causes, tasks, ends } = JSON.parse(read("r.json"));
  assert.deepEqual(ends, []);
  assert.deepEqual(
    causes.map(({ count, fixture }) => [count, fixture]),
    [
      [200, "database"],
      [1, null],
    ],
  );
  const { id } = causes[0];
  assert.equal(times(terminal, "raise ConnectionError"), 1);
  assert.match(terminal, new RegExp(`CAUSE +200 failed: .*ConnectionError.*\n.*muster tasks shop --cause ${id}`));
  assert.match(read("r.md"), new RegExp(`### 200 failed[^]*--cause ${id}`));
  assert.deepEqual(
    [JSON.stringify(tasks), read("r.xml"), read("r.csv")].map((text) => times(text, id)),
    [200, 200, 200],
  );
  assert.equal(times(await project.run(`tasks shop --cause ${id}`), ".py::"), 200);
  assert.equal(times(await project.run("attach shop --all-failures", 1), "raise ConnectionError"), 200);
  assert.match(await project.run(`rerun shop --cause ${causes[1].id}`, 1), /\n1 selected = 0 passed \+ 1 failed/);

  const page = await open(browser, `file://${project.dir}/r.html`);
  await inspect(page, "report");
  await page.getByText("List all 200").click();
  await shows(page, "200 tasks");
  await page.locator(".rows").press("End");
  await shows(page.locator(".rows"), "test_order_is_stored[199]");
  assert.deepEqual(await page.evaluate(() => performance.getEntriesByType("resource")), []);
});

test("hostile text stays text in all files", async () => {
  await project.run("run --cmds hostile.jsonl", 1);
  await project.run("report --html h.html --csv h.csv --markdown h.md");
  for (const name of ["=1+1", "+1", "-1", "@SUM(A1)"]) assert(read("h.csv").includes(`,"'${name}",`), name);
  assert(
    !read("h.md")
      .replace(/(`+)[\s\S]*?\1/g, "")
      .includes("<img"),
    read("h.md"),
  );
  const page = await open(browser, `file://${project.dir}/h.html`);
  await shows(page.locator(".rows"), "<img src=x");
  assert.deepEqual(await page.evaluate(() => [window.ran, document.images.length, document.scripts.length]), [
    undefined,
    0,
    2,
  ]);
  assert.match(await project.run("report --csv /dev/full", 3), /cannot write --csv \/dev\/full: No space/);
});

test("muster open follows runs that come and go", async () => {
  const server = project.start("open");
  const link = await until(() => server.text.match(/http:\S+/)?.[0]);
  const page = await open(browser, link);
  await shows(page, "Nothing is running");
  project.write("live.jsonl", jobs({ migrate: `echo first; ${gate(project, "go")}; echo second` }));
  const run = project.start("run --cmds live.jsonl --run-id later");
  await page.getByRole("link", { name: "later" }).click();
  await page.getByText("migrate").click();
  await shows(page, /^first$/);
  await page.goBack();
  await shows(page, "The run has not ended");
  project.write("go", "");
  assert.equal(await run.ended, 0);
  await shows(page, "Exit code 0");
  await page.getByText("migrate").click();
  await shows(page, /^second$/);
  const [response] = await once(http.get(link, { headers: { host: "other.test" } }), "response");
  assert.equal(response.resume().statusCode, 403);
});

test("a failure after the last test is not green", async () => {
  project.write("limit.py", "def pytest_sessionfinish(session):\n    session.exitstatus = 1\n");
  await project.run("run --python PYTHON --run-id limit -- -p limit test_prices.py::test_tax[0]", 1, {
    PYTHONPATH: ".",
  });
  assert.match(
    await project.run("report --html limit.html --markdown /dev/stdout"),
    /`limit`: failed.*after its last test/s,
  );
  const server = project.start("open limit");
  for (const url of [`file://${project.dir}/limit.html`, await until(() => server.text.match(/http:\S+/)?.[0])]) {
    const page = await open(browser, url);
    await shows(page, "Exit code 1: pytest failed");
    await page.close();
  }
});

for (const [bench, options, title] of [
  ["failover", "--trials 3", "Timeline of the first failover"],
  ["redundancy", "--trials 1 --seconds 1 --only request,", "Throughput by clients"],
]) {
  test(`bench ${bench} has plots`, async () => {
    const child = project.start(`bench ${bench} ${options} --html ${bench}.html`);
    // Exit code 1 only says that this machine missed a goal.
    assert([0, 1].includes(await child.ended), child.text);
    const page = await open(browser, `file://${project.dir}/${bench}.html`);
    await shows(page, title);
    await inspect(page, bench);
    assert.equal(await page.locator("canvas").count(), 2);
  });
}
