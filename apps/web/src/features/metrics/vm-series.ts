/**
 * Builds the charts of a VM by converting its cumulative counters to rates. A line has a gap where the QEMU process was
 * restarted or was not running.
 */
import type { VmSample } from '@quorate/core/compute/vm';
import { formatBytes } from '../../lib/format';
import { BINARY_STEPS, type Chart, type ChartLine } from './chart-series';

/** If two samples are further apart than this, the VM was not running in between. */
const GAP_MS = 90_000;
type Counter = Exclude<keyof VmSample, 'atMs' | 'memoryBytes'>;

const formatRoundedBytes = (value: number): string => formatBytes(Math.round(value));

/** Builds the CPU, memory, disk I/O and network charts from samples in time order. `cpus` is the VM's vCPU count. */
export const buildVmCharts = (samples: readonly VmSample[], cpus: number): readonly Chart[] => {
  const intervals = samples.flatMap((current, index) => {
    const previous = samples[index - 1];
    return previous === undefined || current.atMs <= previous.atMs
      ? []
      : [
          {
            current,
            previous,
            isGap: current.cpuSeconds < previous.cpuSeconds || current.atMs - previous.atMs > GAP_MS,
          },
        ];
  });
  const times = intervals.map(({ current }) => current.atMs / 1000);
  const rate = (key: Counter, label: string, factor = 1): ChartLine => ({
    key,
    label,
    values: intervals.map(({ current, previous, isGap }) =>
      isGap || current[key] < previous[key]
        ? null
        : (factor * 1000 * (current[key] - previous[key])) / (current.atMs - previous.atMs),
    ),
  });
  const byteRateAxis = {
    times,
    format: (value: number) => `${formatRoundedBytes(value)}/s`,
    minAxisMax: 1024,
    steps: BINARY_STEPS,
  };
  return [
    {
      id: 'cpu',
      title: 'CPU',
      meaning: "Host CPU used by the VM's process. 100% means that all vCPUs are fully used.",
      times,
      lines: [rate('cpuSeconds', 'Usage', 100 / cpus)],
      format: (value) => `${Number(value.toFixed(value < 10 ? 1 : 0))}%`,
      minAxisMax: 10,
    },
    {
      id: 'memory',
      title: 'Memory',
      meaning: "Host memory used by the VM's process. This can differ from the usage that the guest reports.",
      times,
      lines: [
        {
          key: 'held',
          label: 'Used',
          values: intervals.map(({ current, isGap }) => (isGap ? null : current.memoryBytes)),
        },
      ],
      format: formatRoundedBytes,
      minAxisMax: 2 ** 20,
      steps: BINARY_STEPS,
    },
    {
      id: 'disk',
      title: 'Disk I/O',
      meaning: "Total for all of the VM's disks.",
      lines: [rate('diskReadBytes', 'Read'), rate('diskWrittenBytes', 'Write')],
      ...byteRateAxis,
    },
    {
      id: 'network',
      title: 'Network traffic',
      meaning: "Total for all of the VM's NICs.",
      lines: [rate('networkReceivedBytes', 'Received'), rate('networkSentBytes', 'Sent')],
      ...byteRateAxis,
    },
  ];
};
