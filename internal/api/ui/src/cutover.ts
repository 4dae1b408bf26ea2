// The API types of cutovers and known gaps, and their downloads.
import { type Schemas, post } from "./api";

export type CutoverRequest = Schemas["CutoverRequest"];
export type Plan = Schemas["Cutover"];
export type Risk = Schemas["Risk"];
export type Client = Schemas["GatewayClient"];
export type Promotion = Schemas["Promotion"];
export type Gap = Schemas["Gap"];
export type Readiness = Schemas["FailoverReadiness"];
export type Options = Pick<CutoverRequest, "kind" | "to" | "reverse" | "rebuild" | "accept">;

export const reportLink = (id: string): string => "#/failover?id=" + encodeURIComponent(id);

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
      const page = await post<Schemas["GapPage"]>("gaps/records", { ...gap, from });
      for (const record of page.records ?? []) lines.push(JSON.stringify(record) + "\n");
      deleted += page.deleted;
      from = page.next;
    }
  }
  save("gaps.jsonl", lines);
  return deleted;
}
