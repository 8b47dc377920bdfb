// Real processes and a real browser for the tests. MUSTER_BINARY and MUSTER_PYTHON (with pytest) name the programs.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import axe from "axe-core";
import { chromium } from "playwright-core";

const { MUSTER_BINARY, MUSTER_PYTHON, MUSTER_PICTURES, PATH } = process.env;
const WAIT_MS = 60_000;

/** Repeats `check` until it returns something true, and returns that. */
export async function until(check) {
  for (const end = Date.now() + WAIT_MS; ; await pause(50)) {
    const found = await Promise.resolve()
      .then(check)
      .catch((error) => error);
    if (found && !(found instanceof Error)) return found;
    assert(Date.now() < end, `never true: ${check}: ${found}`);
  }
}

export async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${server.address().port}`;
}

/** A directory with a project, and the processes that were started in it. */
export class Project {
  root = mkdtempSync(join(tmpdir(), "web-"));
  dir = join(this.root, "shop");
  env = { PATH, HOME: this.root, XDG_STATE_HOME: join(this.root, "state") };
  children = [];

  constructor(files) {
    mkdirSync(this.dir);
    for (const [name, text] of Object.entries(files)) this.write(name, text);
  }

  write(name, text) {
    writeFileSync(join(this.dir, name), text);
  }

  start(line, env = {}) {
    const args = line.split(" ").map((word) => (word === "PYTHON" ? MUSTER_PYTHON : word));
    const child = spawn(MUSTER_BINARY, args, { cwd: this.dir, env: { ...this.env, ...env } });
    child.text = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text) => {
        child.text += text;
      });
    child.ended = once(child, "close").then(([code]) => code);
    this.children.push(child);
    return child;
  }

  async run(line, code = 0, env = {}) {
    const child = this.start(line, env);
    assert.equal(await child.ended, code, child.text);
    return child.text;
  }

  /** Starts three coordinators. `extra` gives further options for each name. */
  async cluster(extra = () => "") {
    const servers = [1, 2, 3].map(() => net.createServer());
    const addresses = await Promise.all(servers.map(listen));
    await Promise.all(servers.map((server) => once(server.close(), "close")));
    this.nodes = addresses.map((address, at) => {
      const name = `node-${at + 1}`;
      const line = `coordinator --node-id ${name} --listen ${address} --enable-redundancy --peers ${addresses} --data-dir ../${name}`;
      return { name, address, process: this.start(line + extra(name)) };
    });
    await until(() => this.nodes.every((node) => node.process.text.includes("leads in term")));
    this.env.MUSTER_CLUSTER = String(addresses);
  }

  worker(name, extra = "") {
    const line = `worker --name ${name} --coordinator ${this.env.MUSTER_CLUSTER} --data-dir ../${name}${extra}`;
    return this.start(line, { MUSTER_CLUSTER: "" });
  }

  async leader() {
    const nodes = (await this.run("nodes --output json")).trim().split("\n").map(JSON.parse);
    return this.nodes.find(({ name }) => nodes.some((node) => node.id === name && node.role === "leader"));
  }

  async stop() {
    for (const child of this.children) child.kill("SIGKILL");
    await Promise.all(this.children.map((child) => child.ended));
    rmSync(this.root, { recursive: true, maxRetries: 10 });
  }
}

export function launch() {
  const executablePath = process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"]).toString().trim();
  const args = ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  return chromium.launch({ executablePath, args });
}

export async function open(context, url) {
  const page = await context.newPage();
  page.setDefaultTimeout(WAIT_MS);
  page.problems = [];
  page.on("pageerror", (error) => page.problems.push(error.message));
  page.on("console", (message) => /Content Security/.test(message.text()) && page.problems.push(message.text()));
  await page.goto(url);
  return page;
}

export const shows = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** Checks a page at three widths and in both themes. With MUSTER_PICTURES, saves its pictures in that directory. */
export async function inspect(page, name) {
  await until(async () => (await page.locator("[aria-busy=true]").count()) === 0);
  await page.evaluate(axe.source);
  for (const [width, colorScheme] of [
    [375, "light"],
    [768, "dark"],
    [1280, "light"],
  ]) {
    await page.setViewportSize({ width, height: 500 });
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
    const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
    if (MUSTER_PICTURES) await page.screenshot({ path: join(MUSTER_PICTURES, `${name}-${width}.png`), fullPage: true });
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    assert.deepEqual(
      serious.map(({ id, nodes }) => `${name} at ${width}: ${id}: ${nodes[0].html}`),
      [],
    );
    assert(
      (await page.evaluate(() => document.documentElement.scrollWidth)) <= width,
      `${name} is wider than ${width}`,
    );
  }
  assert.deepEqual(page.problems, []);
}
