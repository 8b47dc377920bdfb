// The pages of a server, chosen by the address.

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { type Api, get, health, POLL_MS, poll, signInNeeded } from "./api";
import { ClusterPage } from "./pages/cluster";
import { NowPage } from "./pages/now";
import { QueuePage } from "./pages/queue";
import { RunPage } from "./pages/run";
import { RunsPage } from "./pages/runs";
import { Redeem, SignIn, SignOut } from "./pages/sign-in";
import { TaskPage } from "./pages/task";
import { TestPage } from "./pages/test";
import { WorkersPage } from "./pages/workers";
import { Title } from "./parts/basics";
import { Frame } from "./parts/frame";
import { param, route } from "./route";

const SECTIONS = [
  { path: "", name: "Now", Page: NowPage },
  { path: "runs", name: "Runs", Page: RunsPage },
  { path: "workers", name: "Workers", Page: WorkersPage },
  { path: "queue", name: "Queue", Page: QueuePage },
  { path: "cluster", name: "Cluster", Page: ClusterPage },
];
/** A hung node accepts requests and never answers. Its last health must not stay on the screen. */
const HEALTH_MS_MAX = 7000;

export function App(): VNode {
  if (param("ticket"))
    return (
      <Frame>
        <Redeem ticket={param("ticket")} />
      </Frame>
    );
  return signInNeeded.value === null ? (
    <Pages />
  ) : (
    <Frame>
      <SignIn />
    </Frame>
  );
}

function Pages(): VNode {
  useEffect(watchHealth, []);
  const section = route.value.pathname.split("/")[1];
  const links = SECTIONS.map(({ path, name }) => (
    <a key={path} href={`#/${path}`} aria-current={path === section ? "page" : undefined}>
      {name}
    </a>
  ));
  return (
    <Frame nav={links} extra={location.protocol === "https:" && <SignOut />}>
      <Connection />
      <Page key={route.value.pathname} />
    </Frame>
  );
}

function watchHealth(): () => void {
  const step = async (stop: AbortSignal): Promise<number> => {
    health.value = {
      data: await get<Api["Health"]>("health", AbortSignal.any([stop, AbortSignal.timeout(HEALTH_MS_MAX)])),
    };
    // This asks every node, and a page of a run needs it only for its warning.
    return POLL_MS * (route.value.pathname.startsWith("/runs/") ? 3 : 1);
  };
  return poll(step, (error) => {
    health.value = { ...health.value, error };
  });
}

function Page(): VNode {
  const [, section, run, , index] = route.value.pathname.split("/");
  if (section === "runs" && run) return index ? <TaskPage id={run} index={Number(index)} /> : <RunPage id={run} />;
  if (section === "test") return <TestPage key={route.value.search} project={param("project")} name={param("name")} />;
  const found = SECTIONS.find(({ path }) => path === section);
  return found ? <found.Page /> : <Title text="There is no such page" />;
}

function Connection(): VNode | null {
  const { data, error } = health.value;
  if (!error && data?.stale_as_of === undefined) return null;
  const others = data?.addresses.filter((address) => address !== location.host) ?? [];
  return (
    <p class="notice" role="alert">
      {error ?? data?.sentence} {data && "This page may be out of date."} {others.length > 0 && "Try another node:"}
      {others.map((address) => (
        <span key={address}>
          {" "}
          <a href={`//${address}/${location.hash}`}>{address}</a>
        </span>
      ))}
    </p>
  );
}
