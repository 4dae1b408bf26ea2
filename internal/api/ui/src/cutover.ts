// The API types of promote, failover and failback, and the downloads of their reports.
import { type Condition, post } from "./api";

export type Kind = "promote" | "failover" | "failback";
export type PlanState = "planned" | "running" | "done" | "timed_out" | "failed" | "canceled";

export interface CutoverRequest {
  kind: Kind;
  topics: string[];
  timeout_seconds: number;
  force: boolean;
}

export interface Totals {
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

export interface GroupOffsets {
  group: string;
  state: string;
  reason: string;
  partitions?: { topic: string; partition: number; source_offset: number; target_offset: number; state: string; reason?: string }[];
}

export interface Plan {
  id: string;
  kind: Kind;
  state: PlanState;
  reason: string;
  source: string;
  target: string;
  reverse_route?: string;
  started?: string;
  finished?: string;
  topics: string[];
  steps: { name: string; description: string; state: PlanState; detail: string }[];
  blockers: Condition[] | null;
  warnings: Condition[] | null;
  totals: Totals;
  partitions?: PartitionOffsets[];
  groups?: GroupOffsets[];
}

export interface Promotion {
  topic: string;
  target_topic: string;
  kind: Kind;
  at: string;
  reverse_route: string;
  retired?: string;
  stranded: number; // -1 if unknown
  partitions: PartitionOffsets[];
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

/** Saves the stranded tail of a topic as JSON lines. It returns the number of offsets that the old source has deleted. */
export async function saveStranded(of: Promotion): Promise<number> {
  const lines: string[] = [];
  let deleted = 0;
  for (const p of of.partitions.filter((p) => p.missing !== 0)) {
    const path = `promotions/${encodeURIComponent(p.topic)}/partitions/${p.partition}/stranded`;
    for (let query = ""; ; ) {
      const page = await post<{ records: unknown[] | null; next: number; deleted: number }>(path + query, undefined);
      for (const record of page.records ?? []) lines.push(JSON.stringify(record) + "\n");
      deleted += page.deleted;
      if (page.next < 0) break;
      query = "?offset=" + page.next;
    }
  }
  save(`${of.topic}-stranded.jsonl`, lines);
  return deleted;
}
