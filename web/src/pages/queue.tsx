// Queue: why each kind of task waits.

import type { VNode } from "preact";
import { type Api, useApi } from "../api";
import { number, visible } from "../format";
import { Await, Mark, Table, Title } from "../parts/basics";
import { runLink, taskLink } from "../route";

const REASONS_MAX = 4;

export function QueuePage(): VNode {
  const queue = useApi<Api["Queue"]>("queue", true);
  return (
    <>
      <Title text="Queue" />
      <Await of={queue}>
        {({ kinds }) => (
          <Table
            rows={kinds}
            empty="No task waits."
            columns={{
              Run: ({ run }) => <a href={`${runLink(run)}?state=pending`}>{run}</a>,
              Tasks: ({ count, stuck }) => <Mark word={stuck ? "stuck" : "waiting"} before={number(count)} />,
              Needs: ({ needs }) => visible(needs),
              Why: ({ why: [first = "", ...rest] }) => (
                <>
                  {visible(first.replace("pending: ", ""))}
                  {rest.slice(0, REASONS_MAX).map((line) => (
                    <small key={line}>{visible(line)}</small>
                  ))}
                </>
              ),
              Next: ({ run, task }) => task != null && <a href={taskLink(run, task)}>task {task}</a>,
            }}
          />
        )}
      </Await>
      {queue.data?.more && <p>More kinds of tasks wait than are shown.</p>}
    </>
  );
}
