// Starts the page: as a report if data is inside, else as the pages of a server.

import { render, type VNode } from "preact";
import { App } from "./app";
import { BenchPage, type BenchReport } from "./pages/bench";
import { ReportPage, type RunReport } from "./pages/report";
import { Frame } from "./parts/frame";

function page(): VNode {
  const text = document.getElementById("data")?.textContent;
  if (!text) return <App />;
  const data: BenchReport | RunReport = JSON.parse(text);
  return <Frame>{"bench" in data ? <BenchPage report={data} /> : <ReportPage report={data} />}</Frame>;
}

render(page(), document.getElementById("app") as HTMLElement);
