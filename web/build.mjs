// Builds dist/index.html, one file with script and style inside, and the policy that allows exactly these two.

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";

const COMPRESSED_BYTES_MAX = 100_000;
const BUNDLED = ["preact", "@preact/signals", "uplot", "anser"];

const bundle = (entry) =>
  buildSync({ entryPoints: [entry], bundle: true, minify: true, write: false, target: "es2023" }).outputFiles[0].text;
const hash = (text) => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
const [script, style] = [bundle("src/main.tsx"), bundle("src/style.css")];
const policy = [
  "default-src 'none'",
  `script-src ${hash(script)}`,
  `style-src ${hash(style)}`,
  "connect-src 'self'",
  "img-src data:",
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");
const licences = BUNDLED.map((name) => `${name}\n${readFileSync(`node_modules/${name}/LICENSE`, "utf8")}`);
const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>muster</title>
<link rel="icon" href="data:,">
<style>${style}</style>
<body>
<noscript>This page needs JavaScript.</noscript>
<div id="app"></div>
<!--data-->
<script>${script}</script>
<!--
${licences.join("\n\n").replaceAll("\r", "")}
-->
`;
const bytes = gzipSync(html).length;
if (bytes > COMPRESSED_BYTES_MAX) throw new Error(`the page has ${bytes} bytes compressed`);
writeFileSync("dist/index.html", html);
writeFileSync("dist/policy.txt", policy);
console.log(`dist/index.html: ${bytes} bytes compressed`);
