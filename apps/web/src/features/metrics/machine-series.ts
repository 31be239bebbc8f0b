/** What the charts of a machine show. Pure: counters in, rates out; where the process was another one, or none, a line has a gap. */
import type { VmSample } from '@quorate/core/compute/vm';
import { formatBytes } from '../../lib/format';
import { BINARY_STEPS, type Chart, type ChartLine } from './chart-series';

/** Between two samples that are further apart, it did not run. */
const GAP_MS = 90_000;
type Counter = Exclude<keyof VmSample, 'atMs' | 'memoryBytes'>;

const bytes = (value: number): string => formatBytes(Math.round(value));

export const buildMachineCharts = (samples: readonly VmSample[], cpus: number): readonly Chart[] => {
  const steps = samples.flatMap((now, at) => {
    const before = samples[at - 1];
    return before === undefined || now.atMs <= before.atMs
      ? []
      : [{ now, before, isGap: now.cpuSeconds < before.cpuSeconds || now.atMs - before.atMs > GAP_MS }];
  });
  const times = steps.map(({ now }) => now.atMs / 1000);
  const rate = (key: Counter, label: string, factor = 1): ChartLine => ({
    key,
    label,
    values: steps.map(({ now, before, isGap }) =>
      isGap || now[key] < before[key] ? null : (factor * 1000 * (now[key] - before[key])) / (now.atMs - before.atMs),
    ),
  });
  const flow = { times, format: (value: number) => `${bytes(value)}/s`, leastTop: 1024, steps: BINARY_STEPS };
  return [
    {
      id: 'processor',
      title: 'CPU',
      meaning: "Host CPU used by the VM's process. 100% means that all vCPUs are fully used.",
      times,
      lines: [rate('cpuSeconds', 'Usage', 100 / cpus)],
      format: (value) => `${Number(value.toFixed(value < 10 ? 1 : 0))}%`,
      leastTop: 10,
    },
    {
      id: 'memory',
      title: 'Memory',
      meaning: "Host memory used by the VM's process. This can differ from the usage that the guest reports.",
      times,
      lines: [{ key: 'held', label: 'Used', values: steps.map(({ now, isGap }) => (isGap ? null : now.memoryBytes)) }],
      format: bytes,
      leastTop: 2 ** 20,
      steps: BINARY_STEPS,
    },
    {
      id: 'disk',
      title: 'Disk I/O',
      meaning: "Total for all of the VM's disks.",
      lines: [rate('diskReadBytes', 'Read'), rate('diskWrittenBytes', 'Write')],
      ...flow,
    },
    {
      id: 'network',
      title: 'Network traffic',
      meaning: "Total for all of the VM's NICs.",
      lines: [rate('networkReceivedBytes', 'Received'), rate('networkSentBytes', 'Sent')],
      ...flow,
    },
  ];
};
