/** Fetches the recent metrics that each agent keeps in memory. This works without the metrics history. */
import { HOST_METRICS, VM_METRICS } from '@quorate/core/api/history-metrics';
import { historyCalls, type RecentMetrics } from '@quorate/core/history/wire';
import {
  average,
  type HostSample,
  MEASURED_MINUTES,
  type MeasuredLoad,
  summarizeUsage,
} from '@quorate/core/placement/measured-load';
import { withTimeout } from '@quorate/kit/abort';
import { parseSummary, readSummary } from '@quorate/kit/metric-summary';
import type { VmsDeps } from '../state/deps';

const TIMEOUT_MS = 4_000;
const BUSY_CPUS_INDEX = VM_METRICS.findIndex(({ id }) => id === 'cpuCores');

const toHostSample = (summary: string): HostSample => {
  const stats = readSummary(parseSummary(summary), HOST_METRICS.length);
  return Object.fromEntries(HOST_METRICS.map(({ id }, index) => [id, stats[index]?.average]));
};

const listSummaries = (report: RecentMetrics | undefined, subject: string | undefined): string[] =>
  report?.minutes.flatMap(({ summaries }) => summaries.find(([name]) => name === subject)?.[1] ?? []) ?? [];

/** Leaves out the nodes that do not respond. */
export const measureLoad = async ({ links, store }: VmsDeps, signal: AbortSignal): Promise<MeasuredLoad> => {
  const reports = new Map<string, RecentMetrics>();
  const options = { signal: withTimeout(signal, TIMEOUT_MS) };
  const fetchReport = async (node: string): Promise<void> => {
    const input = { minutes: MEASURED_MINUTES };
    const report = await links.call({ node, call: historyCalls.recent }, input, options).catch(() => null);
    if (report !== null) reports.set(node, report);
  };
  await Promise.all(links.connectedNodes().map(fetchReport));
  signal.throwIfAborted();
  const toUsage = (report: RecentMetrics) =>
    summarizeUsage([...listSummaries(report, 'host'), ...(report.load ? [report.load] : [])].map(toHostSample));
  const busyCpus = new Map<string, number>();
  return {
    nodes: new Map([...reports].map(([node, report]) => [node, toUsage(report)])),
    getBusyCpus: (vm, node) => {
      const readCpus = (summary: string) =>
        readSummary(parseSummary(summary), VM_METRICS.length)[BUSY_CPUS_INDEX]?.average ?? [];
      const id = store.cache.get(vm)?.value.spec.id;
      const cpus = busyCpus.get(vm) ?? Math.max(0, average(listSummaries(reports.get(node), id).flatMap(readCpus)));
      busyCpus.set(vm, cpus);
      return cpus;
    },
  };
};
