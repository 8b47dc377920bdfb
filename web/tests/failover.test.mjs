// The leader is killed while a page reads from it through a load balancer. Then the majority is lost.

import assert from "node:assert/strict";
import net from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { gate, jobs } from "./samples.mjs";
import { inspect, launch, listen, open, Project, shows, until } from "./support.mjs";

test("no event is repeated or missing", async (t) => {
  const [project, browser] = [new Project({}), await launch()];
  const balancer = net.createServer((client) =>
    pipeline(client, net.connect(target.address.split(":")[1], "127.0.0.1"), client, () => {}),
  );
  t.after(() => Promise.all([browser.close(), project.stop(), balancer.close()]));
  await project.cluster();
  project.worker("worker-1", " --slots 2");
  const indices = [...Array(200).keys()];
  const script = (at) => (at < 100 ? `${gate(project, "begin")}; sleep 0.02` : gate(project, "killed"));
  project.write("jobs.jsonl", jobs(Object.fromEntries(indices.map((at) => [`job-${at}`, script(at)]))));
  const run = project.start("run --cmds jobs.jsonl --run-id long");
  const leader = await until(() => project.leader());
  const others = project.nodes.filter((node) => node !== leader);
  let target = leader;
  const page = await open(browser, `http://${await listen(balancer)}/#/runs/long`);
  await shows(page, "200 selected");
  await page.evaluate(() => {
    window.seen = [];
    const events = new EventSource("api/v1/runs/long/events");
    for (const kind of ["result", "run_ended"])
      events.addEventListener(kind, (event) => window.seen.push([event.lastEventId, JSON.parse(event.data).index]));
    window.events = events;
  });
  project.write("begin", "");
  await until(() => page.evaluate(() => window.seen.length >= 20));

  target = others[0];
  leader.process.kill("SIGKILL");
  project.write("killed", "");
  await shows(page, "Exit code 0");
  await shows(page, "200 passed");
  await until(() => page.evaluate(() => window.events.readyState === EventSource.CLOSED));
  const seen = await page.evaluate(() => window.seen);
  assert.deepEqual(
    seen.map(([id]) => id),
    [...indices.map((at) => String(at + 1)), "end"],
  );
  assert.deepEqual(
    seen
      .slice(0, -1)
      .map(([, index]) => index)
      .sort((a, b) => a - b),
    indices,
  );
  assert.equal(await run.ended, 0);

  await page.getByRole("link", { name: "Cluster" }).click();
  await shows(page, "If one more coordinator is lost");
  others[1].process.kill("SIGKILL");
  await shows(page, "The majority is lost");
  await shows(page, "reaches no leader");
  await inspect(page, "no-majority");
  await page.getByRole("link", { name: "Now" }).click();
  await shows(page, "200 passed");
  others[0].process.kill("SIGKILL");
  await shows(page, "The state is unknown");
});
