// The admin actions that the web UI offers, with their dialog texts and requests.
import type { Action } from "./dialog";
import { type Partition, partitionPath, type Status, topicPath } from "./api";

/** The actions that this process accepts. A worker accepts none. A standby controller forwards them to the leader. */
export interface Capabilities {
  topics: boolean; // add, remove, pause, resume, reset, retry
  workers: boolean; // move, drain, rebalance
}

export const capabilities = (s: Status): Capabilities => ({ topics: s.role !== "worker", workers: s.role === "controller" });

export const pauseTopic = (topic: string): Action => ({
  title: `Pause ${topic}`,
  description: "Mirroring stops for all partitions of this topic, and the lag grows. The topic stays paused across restarts until you resume it.",
  verb: "Pause",
  method: "POST",
  path: topicPath(topic) + "/pause",
  done: `${topic} is paused.`,
});

export const resumeTopic = (topic: string): Action => ({
  title: `Resume ${topic}`,
  description: "Mirroring continues from where it stopped. Partitions that were paused individually stay paused.",
  verb: "Resume",
  method: "POST",
  path: topicPath(topic) + "/resume",
  done: `${topic} was resumed.`,
});

export const addTopic = (): Action => ({
  title: "Add a topic",
  description: "Mirroring starts from the first record. If the topic was mirrored before, it continues from its checkpoints.",
  verb: "Add",
  method: "POST",
  path: "topics",
  fields: [
    { name: "topic", label: "Topic", required: true, hint: "The topic name in the source cluster." },
    { name: "partitions", label: "Partitions", hint: "Leave empty to use the partition count of the source topic." },
  ],
  body: (v) => ({ topic: v["topic"], ...(v["partitions"] && { partitions: /^\d+$/.test(v["partitions"]) ? Number(v["partitions"]) : v["partitions"] }) }),
  done: "The topic was added.",
});

export const removeTopic = (topic: string): Action => ({
  title: `Remove ${topic}`,
  description:
    "Mirroring stops for this topic. Its checkpoints are retained, so mirroring continues from them if you add the topic again. " +
    "Records that the source deletes in the meantime are not copied.",
  verb: "Remove",
  destructive: true,
  method: "DELETE",
  path: topicPath(topic),
  done: `${topic} was removed.`,
});

const named = (p: Partition): string => `${p.topic}-${p.partition}`;

export const pausePartition = (p: Partition): Action => ({
  title: `Pause ${named(p)}`,
  description: "Mirroring stops for this partition. It stays paused across restarts until you resume it.",
  verb: "Pause",
  method: "POST",
  path: partitionPath(p) + "/pause",
  done: `${named(p)} is paused.`,
});

export const resumePartition = (p: Partition): Action => ({
  title: `Resume ${named(p)}`,
  description: "Mirroring continues from where it stopped, unless the whole topic is paused.",
  verb: "Resume",
  method: "POST",
  path: partitionPath(p) + "/resume",
  done: `${named(p)} was resumed.`,
});

export const retryPartition = (p: Partition): Action => ({
  title: `Retry ${named(p)}`,
  description: "Retries the partition now. Halted partitions are also retried automatically every 10 s. Fix the cause first, or the partition halts again.",
  verb: "Retry",
  method: "POST",
  path: partitionPath(p) + "/retry",
  done: `Retrying ${named(p)}.`,
});

export const resetPartition = (p: Partition): Action => ({
  title: `Reset ${named(p)}`,
  description:
    `The partition is drained and then restarts from the offset that you choose. Its current offset is ${p.acked}. ` +
    `An earlier offset copies records again, and a later offset skips records.`,
  verb: "Reset",
  destructive: true,
  method: "POST",
  path: partitionPath(p) + "/reset",
  fields: [{ name: "to", label: "To", required: true, hint: "earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z" }],
  body: (v) => ({ to: v["to"] }),
  done: `The reset of ${named(p)} was accepted. An event will report the result.`,
});

export const movePartition = (p: Partition, workers: string[]): Action => ({
  title: `Move ${named(p)}`,
  description:
    `The partition is drained${p.worker && ` on ${p.worker}`} and pinned to the worker that you choose. ` +
    "Choose “Any” to unpin it and let the controller assign it.",
  verb: "Move",
  method: "POST",
  path: partitionPath(p) + "/move",
  fields: [{ name: "worker", label: "Worker", options: ["Any", ...workers] }],
  body: (v) => ({ worker: v["worker"] === "Any" ? "" : v["worker"] }),
  done: `Moving ${named(p)}.`,
});

export const drainWorker = (id: string): Action => ({
  title: `Drain ${id}`,
  description: "The worker's partitions move to other workers. It gets no new partitions until you enable it again.",
  verb: "Drain",
  method: "POST",
  path: `workers/${encodeURIComponent(id)}/drain`,
  done: `${id} is being drained.`,
});

export const enableWorker = (id: string): Action => ({
  title: `Enable ${id}`,
  description: "The controller can assign partitions to this worker again.",
  verb: "Enable",
  method: "POST",
  path: `workers/${encodeURIComponent(id)}/enable`,
  done: `${id} was enabled.`,
});

export const rebalance = (): Action => ({
  title: "Rebalance",
  description: "The controller recomputes the assignment, and moves partitions if that spreads the load more evenly.",
  verb: "Rebalance",
  method: "POST",
  path: "rebalance",
  done: "The rebalance was requested.",
});
