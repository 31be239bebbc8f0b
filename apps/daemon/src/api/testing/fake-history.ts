// A fake metrics history for API and dashboard tests. Its values are a function of the time, so they survive a reload.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { HistoryOutput, HistoryRange } from '@quorate/core/api/history';
import type { HostMetricId, VmMetricId } from '@quorate/core/api/history-metrics';
import { ListVmsInputSchema } from '@quorate/core/api/vms';
import { describeGrid, MINUTE_MS, planGrid } from '@quorate/core/history/grid';
import type { ApiServices } from '../../platform/rpc/services';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const DAY_MINUTES = 1_440;

const TYPICAL_IO = {
  diskReadBytesPerSecond: 1.5 * MIB,
  diskWriteBytesPerSecond: 4 * MIB,
  diskLatencyMs: 1.2,
  networkReceiveBytesPerSecond: 0.8 * MIB,
  networkSendBytesPerSecond: 2 * MIB,
};
const TYPICAL_VM: Record<VmMetricId, number> = {
  ...{ cpuPercent: 24, cpuWaitPercent: 1.5, cpuCores: 0.5, memoryUsedBytes: 0.4 * GIB, memoryTotalBytes: GIB },
  ...TYPICAL_IO,
};
const TYPICAL_HOST: Record<HostMetricId, number> = {
  ...{ cpuPercent: 34, cpuWaitPercent: 3, ioWaitPercent: 1, memoryUsedBytes: 12 * GIB, memoryTotalBytes: 32 * GIB },
  ...TYPICAL_IO,
};

const getSeed = (name: string): number => [...name].reduce((sum, letter) => sum + letter.charCodeAt(0), 0);

/** Returns a metric's average and maximum at a minute. It has a daily cycle and some noise. */
const getValues = ([id, typical]: readonly [string, number], seed: number, minute: number) => {
  if (id === 'memoryTotalBytes') return { average: typical, maximum: typical };
  const noise = Math.abs((Math.sin(minute * 12.9898 + seed + id.length) * 43_758.5) % 1);
  const swing = id === 'memoryUsedBytes' ? 0.15 : 1;
  const average = typical * (1 + swing * (0.35 * Math.sin((2 * Math.PI * minute) / DAY_MINUTES + seed) + 0.2 * noise));
  return { average, maximum: average * (1 + swing * 0.6 * noise) };
};

const buildHistory = (
  range: HistoryRange,
  metrics: Readonly<Record<string, number>>,
  getPoint: (metric: readonly [string, number], minute: number) => { average: number; maximum: number },
): HistoryOutput => {
  const grid = planGrid(range, Date.now());
  const series = Object.entries(metrics).map((metric) => {
    const points = Array.from({ length: grid.count }, (_, step) =>
      getPoint(metric, grid.firstMinute + step * grid.stepMinutes),
    );
    return [
      metric[0],
      { average: points.map(({ average }) => average), maximum: points.map(({ maximum }) => maximum) },
    ];
  });
  return { offReason: null, ...describeGrid(grid), series: Object.fromEntries(series), hosts: ['quorate-1'] };
};

/** Creates a history in which every subject has a year of data. A pool has 80 GiB used, and grows by 1 GiB per day. */
export const fakeHistory = (
  status: () => ClusterStatus,
  vms: Pick<ApiServices['vms'], 'list'>,
): ApiServices['history'] => ({
  vm: async (input) =>
    buildHistory(input, TYPICAL_VM, (metric, minute) => getValues(metric, getSeed(input.name), minute)),
  host: async (input) =>
    buildHistory(input, TYPICAL_HOST, (metric, minute) => getValues(metric, getSeed(input.name), minute)),
  pool: async (input) =>
    buildHistory(input, { usedBytes: 80 * GIB, totalBytes: 200 * GIB }, ([id, current], minute) => {
      const ageDays = (Date.now() / MINUTE_MS - minute) / DAY_MINUTES;
      const value = id === 'usedBytes' ? Math.max(10 * GIB, current - ageDays * GIB) : current;
      return { average: value, maximum: value };
    }),
  busiestVms: async ({ name, span, until, limit }, signal) => {
    const { items } = await vms.list(ListVmsInputSchema.parse({}), signal);
    const untilMs = until === undefined ? Date.now() : Date.parse(until);
    const hosted = items.filter((vm) => vm.status.node === name).slice(0, limit);
    return {
      offReason: null,
      from: new Date(untilMs - span).toISOString(),
      until: new Date(untilMs).toISOString(),
      vms: hosted.map(({ metadata }, rank) => ({
        id: metadata.id,
        name: metadata.fullName,
        isDeleted: false,
        seconds: span / 1_000,
        metrics: Object.fromEntries(
          Object.entries(TYPICAL_VM).map(([id, value]) => [
            id,
            { average: value / (rank + 1), maximum: (2 * value) / (rank + 1) },
          ]),
        ),
      })),
    };
  },
  hostLoad: () => ({
    hosts: status()
      .members.filter(({ name, phase }) => name !== '' && phase !== 'unreachable')
      .map(({ name }, index) => ({
        name,
        at: new Date().toISOString(),
        metrics: { ...TYPICAL_HOST, cpuPercent: TYPICAL_HOST.cpuPercent + 7 * index },
      })),
  }),
});
