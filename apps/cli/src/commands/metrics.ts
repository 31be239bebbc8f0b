// Implements `quorate metrics`, which shows the recent metrics of the connected replica or, with `--all`, the
// longer-term trends of all replicas.

import { TrendsOutputSchema } from '@quorate/core/api/diagnostics';
import { HistoryRangeSchema } from '@quorate/core/api/history';
import { HISTORY_DAYS } from '@quorate/core/api/history-metrics';
import { MetricsOutputSchema } from '@quorate/core/api/metrics';
import { Command } from 'commander';
import type { Session } from '../session';
import { formatMetrics, formatTrends } from '../view/metrics';
import { type CommandFactory, printResult, validateInput } from './command';
import { parseLimit } from './paging';
import { watchByPolling } from './watch';

type MetricsOptions = {
  readonly span: string;
  readonly all?: boolean;
  readonly until?: string;
  readonly last: string;
  readonly watch?: boolean;
};

/** The smallest number of points that the trends API returns. */
const MIN_TREND_POINTS = 10;

export const metricsCommand: CommandFactory = (run) =>
  new Command('metrics')
    .description(
      'Show recent performance metrics of the connected replica, or longer-term metrics of all replicas and their hosts.',
    )
    .option(
      '--span <span>',
      `time range to show: 30m (5-second resolution) or 24h (1-minute resolution); any other range, up to ${HISTORY_DAYS}d, implies --all`,
      '30m',
    )
    .option('--all', 'show all replicas, including the CPU, memory and free disk space of their hosts')
    .option('--until <time>', 'end of the time range, such as 2026-11-21T14:00Z (implies --all)')
    .option(
      '--last <n>',
      'number of recent data points to plot, from 1 to 200; with --all, the time range is divided into this many points',
      '60',
    )
    .option('--watch', 'keep refreshing the output until interrupted')
    .addHelpText(
      'after',
      `
With --json, all data points in the time range are printed, oldest first.

Examples:
  quorate metrics
  quorate metrics --span 24h --last 120
  quorate metrics --all --span 30d
  quorate metrics --json | jq '.points[-1]'`,
    )
    .action(
      run(async (session, { span, all, until, last, watch }: MetricsOptions) => {
        const client = await session.connect();
        const points = parseLimit(last, '--last');
        const print = watch === true ? watchByPolling : printOnce;
        if (all !== true && until === undefined && (span === '30m' || span === '24h')) {
          const read = () =>
            client.request(MetricsOutputSchema, (api, callOptions) => api.metrics.history.query({ span }, callOptions));
          return print(session, read, (metrics) => formatMetrics(metrics, points));
        }
        const input = validateInput(HistoryRangeSchema, { span, until, points: Math.max(MIN_TREND_POINTS, points) });
        return print(
          session,
          () =>
            client.request(TrendsOutputSchema, (api, callOptions) => api.diagnostics.trends.query(input, callOptions)),
          formatTrends,
        );
      }),
    );

const printOnce = async <T>(session: Session, read: () => Promise<T>, view: (response: T) => string): Promise<void> => {
  const response = await read();
  printResult(session, response, () => view(response));
};
