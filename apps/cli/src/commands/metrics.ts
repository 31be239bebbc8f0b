// Implements `quorate host history --all`, which shows the metrics history of all replicas.

import { TrendsOutputSchema } from '@quorate/core/api/diagnostics';
import { HistoryRangeSchema } from '@quorate/core/api/history';
import { HISTORY_DAYS } from '@quorate/core/api/history-metrics';
import { Command } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { formatTrends } from '../view/metrics';
import { printResult, validateInput } from './command';
import { parseLimit } from './paging';
import { watchByPolling } from './watch';

type MetricsOptions = {
  readonly span: string;
  readonly until?: string;
  readonly points: string;
  readonly watch?: boolean;
};

export const metricsCommand: CommandFactory = (run) =>
  new Command('--all')
    .description('Show the metrics history of all replicas and their hosts.')
    .option('--span <span>', `time range to show, up to ${HISTORY_DAYS}d`, '1h')
    .option('--until <time>', 'end of the time range, such as 2026-11-21T14:00Z')
    .option('--points <n>', 'maximum number of data points, from 10 to 200', '60')
    .option('--watch', 'keep refreshing the output until interrupted')
    .addHelpText(
      'after',
      `
Examples:
  quorate host history --all
  quorate host history --all --span 24h --points 120
  quorate host history --all --json | jq '.replicas[0].metrics'`,
    )
    .action(
      run(async (session, { span, until, points, watch }: MetricsOptions) => {
        const input = validateInput(HistoryRangeSchema, { span, until, points: parseLimit(points, '--points') });
        const client = await session.connect();
        const read = () =>
          client.request(TrendsOutputSchema, (api, callOptions) => api.diagnostics.trends.query(input, callOptions));
        if (watch === true) return watchByPolling(session, read, formatTrends);
        const trends = await read();
        printResult(session, trends, () => formatTrends(trends));
      }),
    );
