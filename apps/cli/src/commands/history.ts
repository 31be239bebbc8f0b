// Implements the commands that show the metrics history of VMs, hosts and storage pools.

import {
  BusiestVmsInputSchema,
  type BusiestVmsOutput,
  BusiestVmsOutputSchema,
  HistoryInputSchema,
  type HistoryOutput,
  HistoryOutputSchema,
  PoolHistoryInputSchema,
} from '@quorate/core/api/history';
import {
  HISTORY_DAYS,
  type HistoryMetric,
  type HistoryUnit,
  HOST_METRICS,
  POOL_METRICS,
  VM_METRICS,
  type VmMetricId,
} from '@quorate/core/api/history-metrics';
import { formatDuration } from '@quorate/core/text/duration';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { drawSparkline } from '../view/metrics';
import { formatTable } from '../view/table';
import { defineCommand, parseWholeNumber, printResult, validateInput } from './command';

type PeriodOptions = { readonly span: string; readonly until?: string };
/** `by` is validated together with the other options. */
type TopOptions = PeriodOptions & { readonly by: VmMetricId; readonly limit: string };
type RangeOptions = PeriodOptions & { readonly points: string; readonly node?: string };

const FORMATS: Readonly<Record<HistoryUnit, (value: number) => string>> = {
  percent: (value) => `${value.toFixed(1)}%`,
  bytes: (value) => formatBytes(Math.round(value)),
  bytesPerSecond: (value) => `${formatBytes(Math.round(value))}/s`,
  ms: (value) => `${value.toFixed(1)} ms`,
  count: (value) => value.toFixed(2),
};

const formatValue = (value: number | null | undefined, unit: HistoryUnit): string =>
  typeof value === 'number' ? FORMATS[unit](value) : '-';

const withPeriod = (command: Command): Command =>
  command
    .option('--span <span>', `length of the time range, from 1m to ${HISTORY_DAYS}d`, '24h')
    .option('--until <time>', 'end of the time range, such as 2026-11-21T14:00Z (default: now)');
const withRange = (command: Command): Command =>
  withPeriod(command).option('--points <n>', 'maximum number of data points, from 10 to 720', '30');
const toRange = ({ span, until, points }: RangeOptions, name: string) => ({
  span,
  until,
  name,
  points: parseWholeNumber('--points', points),
});

const formatHistory = (history: HistoryOutput, metrics: readonly HistoryMetric[]): string => {
  const { offReason, from, stepSeconds, count, series } = history;
  if (offReason !== null) return `${sanitizeLine(offReason)}\n`;
  const rows = metrics.map(({ id, title, unit }) => {
    const { average = [], maximum = [] } = series[id] ?? {};
    const measured = average.filter((value) => value !== null);
    const isMeasured = measured.length > 0;
    return {
      title,
      last: formatValue(average.at(-1), unit),
      mean: formatValue(isMeasured ? measured.reduce((sum, value) => sum + value) / measured.length : null, unit),
      peak: formatValue(isMeasured ? Math.max(...maximum.filter((value) => value !== null)) : null, unit),
      trend: drawSparkline(average, [0, ...average]).replaceAll(' ', '·'),
    };
  });
  const table = formatTable<(typeof rows)[number]>(
    [
      { title: 'METRIC', cell: ({ title }) => title },
      { title: 'LAST', cell: ({ last }) => last, align: 'right' },
      { title: 'AVERAGE', cell: ({ mean }) => mean, align: 'right' },
      { title: 'MAX', cell: ({ peak }) => peak, align: 'right' },
      { title: 'TREND', cell: ({ trend }) => trend },
    ],
    rows,
  );
  return `${count} steps of ${formatDuration(stepSeconds * 1_000)} starting at ${formatTime(from)}; a dot means no data\n\n${table}`;
};

const formatBusiestVms = ({ offReason, from, until, vms }: BusiestVmsOutput, by: string): string => {
  if (offReason !== null) return `${sanitizeLine(offReason)}\n`;
  const period = `from ${formatTime(from)} to ${formatTime(until)}`;
  if (vms.length === 0) return `No VMs ran on this host ${period}.\n`;
  const { title, unit } = VM_METRICS.find(({ id }) => id === by) ?? VM_METRICS[0];
  const table = formatTable<BusiestVmsOutput['vms'][number]>(
    [
      { title: 'VM', cell: ({ name, isDeleted }) => (isDeleted ? `${name} (deleted)` : name) },
      { title: 'AVERAGE', cell: ({ metrics }) => formatValue(metrics[by]?.average, unit), align: 'right' },
      { title: 'MAX', cell: ({ metrics }) => formatValue(metrics[by]?.maximum, unit), align: 'right' },
      {
        title: 'TIME ON HOST',
        cell: ({ seconds }) => formatDuration(Math.ceil(seconds / 60) * 60_000),
        align: 'right',
      },
    ],
    vms,
  );
  return `${title}, ${period}\n\n${table}`;
};

export const vmHistoryCommand: CommandFactory = (run) =>
  withRange(
    defineCommand('--history', "Show the history of a VM's CPU, memory, disk and network metrics.", [
      'quorate vm show --history web1',
      'quorate vm show --history web1 --span 2h --until 2026-11-21T04:00Z',
    ]),
  )
    .argument('<name>', 'name of the VM')
    .action(
      run(async (session, options: RangeOptions, [name = '']) => {
        const input = validateInput(HistoryInputSchema, toRange(options, name));
        const client = await session.connect();
        const history = await client.request(HistoryOutputSchema, (api, call) => api.history.vm.query(input, call));
        printResult(session, history, () => formatHistory(history, VM_METRICS));
      }),
    );

export const nodeHistoryCommand: CommandFactory = (run) =>
  withRange(
    defineCommand('history', 'Show the history of the load of a whole host.', [
      'quorate host history rack-4 --span 7d',
    ]),
  )
    .argument('<host>', 'name of the host')
    .action(
      run(async (session, options: RangeOptions, [name = '']) => {
        const input = validateInput(HistoryInputSchema, toRange(options, name));
        const client = await session.connect();
        const history = await client.request(HistoryOutputSchema, (api, call) => api.history.host.query(input, call));
        printResult(session, history, () => formatHistory(history, HOST_METRICS));
      }),
    );

export const poolHistoryCommand: CommandFactory = (run) =>
  withRange(
    defineCommand('--history', "Show the history of a storage pool's used space.", [
      'quorate storage show --history local --node rack-4 --span 90d',
    ]),
  )
    .argument('<name>', 'name of the storage pool')
    .option('--node <node>', 'show only the storage of this host (default: the whole pool)')
    .action(
      run(async (session, options: RangeOptions, [name = '']) => {
        const input = validateInput(PoolHistoryInputSchema, { ...toRange(options, name), node: options.node });
        const client = await session.connect();
        const history = await client.request(HistoryOutputSchema, (api, call) => api.history.pool.query(input, call));
        printResult(session, history, () => formatHistory(history, POOL_METRICS));
      }),
    );

export const nodeTopCommand: CommandFactory = (run) =>
  withPeriod(
    defineCommand(
      '--by-vm',
      'List the busiest VMs of a host in a period, including VMs that have since left the host.',
      [
        'quorate host history --by-vm rack-4 --span 1h',
        'quorate host history --by-vm rack-4 --by diskWriteBytesPerSecond --span 2h --until 2026-11-21T04:00Z',
      ],
    ),
  )
    .argument('<host>', 'name of the host')
    .option('--by <metric>', `metric to rank by: ${VM_METRICS.map(({ id }) => id).join(', ')}`, 'cpuCores')
    .option('--limit <n>', 'maximum number of VMs, from 1 to 100', '10')
    .action(
      run(async (session, options: TopOptions, [name = '']) => {
        const limit = parseWholeNumber('--limit', options.limit);
        const input = validateInput(BusiestVmsInputSchema, { ...options, name, limit });
        const client = await session.connect();
        const busiest = await client.request(BusiestVmsOutputSchema, (api, call) =>
          api.history.busiestVms.query(input, call),
        );
        printResult(session, busiest, () => formatBusiestVms(busiest, options.by));
      }),
    );
