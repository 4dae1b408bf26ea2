// The records of a topic that the target has rejected, and that the mirror has written to the dead-letter topic.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type Schemas, clusterTimeoutMs } from "./api";
import { Panel, Placeholder } from "./components";
import { bytes, clock, exact, plural } from "./format";
import { usePoll } from "./polling";
import { Table } from "./table";

const pollMs = 60_000;

/** Loads the list only on request, because every request makes the leader read the dead-letter topic. */
export function DeadLetters({ topic }: { topic: string }): JSX.Element {
  const [open, setOpen] = useState(false);
  const toggle = (
    <button type="button" aria-expanded={open} onClick={() => setOpen(!open)}>
      {open ? "Hide" : "Show"} dead letters
    </button>
  );
  return (
    <Panel title="Rejected records" id="dead-letters" aside={toggle}>
      <p class="quiet">With the policy dead-letter, rejected records are kept in a topic on the target. With the policy halt, the partition shows the reason.</p>
      {open && <Letters topic={topic} />}
    </Panel>
  );
}

function Letters({ topic }: { topic: string }): JSX.Element {
  const { data, error } = usePoll<Schemas["DeadLetterList"]>(`dead-letters/${encodeURIComponent(topic)}?sort=-time&limit=1000`, pollMs, clusterTimeoutMs);
  if (error?.status === 404) return <p>No dead-letter topic was found for this topic.</p>;
  if (!data?.items.length) return <Placeholder error={error} empty={data && "No dead letters are waiting for a retry."} />;
  const cells = (l: (typeof data.items)[number]) => [
    l.partition,
    exact(l.offset),
    clock(l.time),
    bytes(l.bytes),
    l.reason,
    `${l.dead_letter_topic}-${l.dead_letter_partition}, offset ${exact(l.dead_letter_offset)}`,
  ];
  return (
    <>
      <Table head={["Partition", "Source offset", "Rejected", "Size", "Reason", "Kept in"]} items={data.items} cells={cells} />
      <p class="quiet">
        {data.next && `Only the newest ${plural(data.items.length, "record")} are listed. `}
        After you have fixed the cause, replay the records with <code>causeway dead-letters retry</code>.
      </p>
    </>
  );
}
