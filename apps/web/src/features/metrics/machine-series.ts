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
      title: 'Processor',
      meaning: 'What its process takes on the host; 100 % is all of its processors.',
      times,
      lines: [rate('cpuSeconds', 'Busy', 100 / cpus)],
      format: (value) => `${Number(value.toFixed(value < 10 ? 1 : 0))} %`,
      leastTop: 10,
    },
    {
      id: 'memory',
      title: 'Memory',
      meaning: 'What its process holds on the host, not what the guest calls used.',
      times,
      lines: [{ key: 'held', label: 'Held', values: steps.map(({ now, isGap }) => (isGap ? null : now.memoryBytes)) }],
      format: bytes,
      leastTop: 2 ** 20,
      steps: BINARY_STEPS,
    },
    { id: 'disk', title: 'Disk', meaning: 'All of its disks together.', lines: [rate('diskReadBytes', 'Read'), rate('diskWrittenBytes', 'Written')], ...flow },
    {
      id: 'network',
      title: 'Network',
      meaning: 'All of its cards together.',
      lines: [rate('networkReceivedBytes', 'Received'), rate('networkSentBytes', 'Sent')],
      ...flow,
    },
  ];
};
