// Tokens, tenants, sessions and one-time links, on a cluster with TLS.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { inspect, launch, open, Project, shows, until } from "./support.mjs";

const project = new Project({ "jobs.txt": "echo words-of-$((1+1))-ann\n" });
const token = (name) => readFileSync(`${project.root}/${name}.token`, "utf8").trim();
const as = (name) => ({ MUSTER_TOKEN: token(name) });
const fresh = () => browser.newContext({ ignoreHTTPSErrors: true });
const document = JSON.parse(readFileSync(new URL("../../docs/openapi.json", import.meta.url)));
const paths = Object.keys(document.paths)
  .filter((path) => document.paths[path].get)
  .map((path) => path.replace("{run}", "anns").replace("{index}", "0"));
let browser, sites;

before(async () => {
  const identity = (name) => ` --tls-cert ../certs/${name}.pem --tls-key ../certs/${name}.key`;
  await project.run("certs init --dir ../certs");
  for (const at of [1, 2, 3]) await project.run(`certs issue node-${at} --role node --host 127.0.0.1 --dir ../certs`);
  await project.run("certs issue worker-1 --role worker --dir ../certs");
  for (const [name, role] of [
    ["root", "admin"],
    ["bob", "submit"],
    ["machine", "worker"],
  ]) {
    await project.run(`token --tokens ../tokens.json create --role ${role} --name ${name} --out ../${name}.token`);
  }
  project.env.MUSTER_TLS_CA = "../certs/ca.pem";
  await project.cluster((name) => `${identity(name)} --tokens ../tokens.json`);
  project.worker("worker-1", identity("worker-1"));
  await project.run("token create --role submit --name ann --out ../ann.token", 0, as("root"));
  await project.run("run --shell --cmds jobs.txt --run-id anns", 0, as("ann"));
  sites = project.nodes.map(({ address }) => `https://${address}`);
  browser = await launch();
});

after(async () => {
  await browser?.close();
  await project.stop();
});

test("every path needs a token, and shows only its tenant's runs", async () => {
  const { request } = await fresh();
  const get = (path, name) =>
    request.get(sites[0] + path, { headers: name ? { authorization: `Bearer ${token(name)}` } : {} });
  const { project: owner } = await (await get("/api/v1/runs/anns", "ann")).json();
  const [{ name }] = (await (await get("/api/v1/runs/anns/tasks", "ann")).json()).tasks;
  for (const bare of paths) {
    const path = bare.endsWith("history") ? `${bare}?${new URLSearchParams({ project: owner, name })}` : bare;
    const answers = await Promise.all([null, "machine", "ann", "bob"].map((name) => get(path, name)));
    assert.deepEqual(
      answers.map((answer) => answer.status()),
      [401, 403, 200, path.includes("anns") ? 404 : 200],
      path,
    );
    assert(!answers[3].ok() || !(await answers[3].text()).includes("anns"), path);
  }
});

test("a pasted token gives a cookie that can only read", async () => {
  const context = await fresh();
  const page = await open(context, sites[0]);
  for (const [text, expected] of [
    ["wrong", "alert"],
    [` ${token("root")}\u200b`, "navigation"],
  ]) {
    await page.getByLabel("Token").fill(text);
    await inspect(page, "sign-in");
    await page.getByLabel("Token").press("Enter");
    await page.getByRole(expected).waitFor();
  }
  await shows(page, "anns");
  const [{ httpOnly, secure, sameSite, value }] = await context.cookies();
  assert.deepEqual([httpOnly, secure, sameSite, value.includes(token("root"))], [true, true, "Strict", false]);
  const post = (path) =>
    page.evaluate(
      async ([path, value]) => {
        const answer = await fetch(path, { method: "POST", headers: { authorization: `session ${value}` } });
        return answer.headers.get("grpc-status") ?? answer.status;
      },
      [path, value],
    );
  assert.deepEqual([await post("/muster.v1.Runs/Cancel"), await post("/api/v1/session")], ["7", 401]);
  await page.getByText("Sign out").click();
  await page.getByLabel("Token").waitFor();
});

test("a link works once, on any node, until its token is revoked", async () => {
  const link = new URL((await project.run("open anns", 0, as("ann"))).trim());
  const page = await open(await fresh(), `${sites.find((site) => site !== link.origin)}/${link.hash}`);
  await shows(page, "Exit code 0");
  await until(() => !page.url().includes("ticket"));
  await shows(await open(await fresh(), link.href), "this link is used");
  for (const site of sites) {
    await page.goto(`${site}/#/runs/anns/tasks/0`);
    await shows(page, "words-of-2-ann");
  }
  await project.run("token revoke ann", 0, as("root"));
  await page.getByLabel("Token").waitFor();
});
