/** The measured load of the nodes, as the planner in `rebalance.ts` uses it. */

/** `cpu` and `memory` are the shares in use, from 0 to 1. */
export type NodeUsage = { readonly cpu: number; readonly memory: number; readonly cpuWaitPercent: number };
export type MeasuredLoad = {
  /** The usage by node name. A node without an entry counts as idle. */
  readonly nodes: ReadonlyMap<string, NodeUsage>;
  /** Returns how many CPUs a VM has kept busy on a node, or 0 if that is not known. */
  readonly getBusyCpus: (vm: string, node: string) => number;
};
/** The averages of a host in one minute. A metric that was not measured is absent. */
export type HostSample = Partial<
  Record<'cpuPercent' | 'cpuWaitPercent' | 'memoryUsedBytes' | 'memoryTotalBytes', number | undefined>
>;

/** The number of finished minutes that a plan is based on. */
export const MEASURED_MINUTES = 5;

export const average = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / Math.max(1, values.length);

const toShare = (value: number): number => Math.min(1, Math.max(0, value));

/**
 * Reduces the samples of a host, oldest first. The CPU wait is the lowest one, so that a spike does not count. The CPU
 * usage is at least the latest one, so that it includes a VM that has just arrived.
 */
export const summarizeUsage = (samples: readonly HostSample[]): NodeUsage => {
  const { cpuPercent: latestPercent = 0, memoryUsedBytes = 0, memoryTotalBytes = 0 } = samples.at(-1) ?? {};
  const waits = samples.map(({ cpuWaitPercent = 0 }) => cpuWaitPercent);
  return {
    cpu: toShare(Math.max(latestPercent, average(samples.map(({ cpuPercent = 0 }) => cpuPercent))) / 100),
    memory: toShare(memoryUsedBytes / Math.max(1, memoryTotalBytes)),
    cpuWaitPercent: samples.length < MEASURED_MINUTES ? 0 : Math.min(100, ...waits),
  };
};
