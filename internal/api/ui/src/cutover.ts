// The API types of cutovers and known gaps, and their downloads.
import { type Condition, post } from "./api";

export type Kind = "promote" | "failover" | "failback" | "undo" | "retire";
export type PlanState = "planned" | "running" | "done" | "timed_out" | "failed" | "canceled";

export interface Options {
  kind: Kind;
  reverse?: boolean;
  rebuild?: boolean;
}

export interface CutoverRequest extends Options {
  topics: string[];
  timeout_seconds: number;
  accept: string[]; // the codes of blockers
}

export interface Finding extends Condition {
  acceptable: boolean;
}

/** The records that consumer groups skip and repeat. Unknown numbers are -1. */
interface Effect {
  skips: number;
  repeats: number;
}

export interface Totals extends Effect {
  topics: number;
  partitions: number;
  groups: number;
  exact_groups: number;
  missing: number; // -1 if it is unknown for any partition
  missing_at_least: number;
  unknown_partitions: number;
}

/** The cutover offsets of a partition. Unknown numbers are -1. */
export interface PartitionOffsets {
  topic: string;
  partition: number;
  target_topic: string;
  target_partition: number;
  source_offset: number;
  target_offset: number;
  source_end: number;
  missing: number;
}

export interface GroupOffsets extends Effect {
  group: string;
  state: string;
  reason: string;
  partitions?: (Effect & { topic: string; partition: number; source_offset: number; target_offset: number; state: string; reason?: string })[];
}

export interface Plan extends Options {
  id: string;
  state: PlanState;
  reason: string;
  source: string;
  target: string;
  started?: string;
  finished?: string;
  topics: string[];
  remaining: string[] | null; // the topics that have not finished all steps
  next: string;
  steps: { name: string; description: string; state: PlanState; detail: string }[];
  blockers: Finding[] | null;
  warnings: Finding[] | null;
  totals: Totals;
  partitions?: PartitionOffsets[];
  groups?: GroupOffsets[];
  gateways?: string[] | null; // not empty if the plan moves running clients
  clients?: (Client & { outcome: string; detail: string })[] | null;
}

/** The connections to a gateway with one client ID from one host. */
export interface Client {
  client_id: string;
  host: string;
  software?: string;
  connections: number;
  produces?: string[];
  consumes?: string[];
  members?: { group: string }[];
  commits?: string[];
}

export interface Gateway {
  id: string;
  address: string;
  state: string;
  cluster: string; // empty if it is unknown
  last_seen?: string;
  problems: string[] | null;
  clients: Client[] | null; // null if they are unknown
}

export interface Promotion {
  topic: string;
  target_topic: string;
  kind: Kind;
  at: string;
  failed_back: boolean;
  retired?: string;
  stranded: number; // -1 if unknown
}

/** A range of offsets that only one cluster has or had. Requests must repeat it with all fields that the server has sent. */
export interface Gap {
  kind: string;
  cluster: string;
  cluster_topic: string;
  partition: number;
  from: number;
  to: number; // exclusive; -1 if the cluster cannot be read
  inexact?: boolean;
  accepted?: string;
}

/** The details of the failover readiness. The verdict itself is in the status of the route. */
export interface Readiness {
  inventory_read_at?: string;
  recovery_point_records: number;
  totals: Totals;
  group_sync: boolean;
  groups: GroupOffsets[] | null;
  differences: { kind: string; status: string; description: string; reason: string }[] | null;
}

/** Makes the browser save the parts as one file. */
export function save(name: string, parts: string[]): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(parts, { type: "application/json" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000); // the download starts asynchronously
}

/** Saves the records of gaps as JSON lines. It returns the number of offsets whose records have been deleted. */
export async function saveGaps(gaps: Gap[]): Promise<number> {
  const lines: string[] = [];
  let deleted = 0;
  for (const gap of gaps) {
    for (let from = gap.from; from >= 0; ) {
      const page = await post<{ records: unknown[] | null; next: number; deleted: number }>("gaps/records", { ...gap, from });
      for (const record of page.records ?? []) lines.push(JSON.stringify(record) + "\n");
      deleted += page.deleted;
      from = page.next;
    }
  }
  save("gaps.jsonl", lines);
  return deleted;
}
