import { TrendsInputSchema, TrendsOutputSchema } from '@quorate/core/api/diagnostics';
import { MetricsOutputSchema } from '@quorate/core/api/metrics';
import { TREND_DAYS } from '@quorate/core/health/trend-figures';
import { Command } from 'commander';
import type { Session } from '../session';
import { metricsView, trendsView } from '../view/metrics';
import { type AddCommand, checkInput, show } from './command';
import { parseLimit } from './paging';
import { watchPoll } from './watch';

type MetricsOptions = {
  readonly span: string;
  readonly all?: boolean;
  readonly until?: string;
  readonly last: string;
  readonly watch?: boolean;
};

/** Fewer steps than this are not given. */
const LEAST_STEPS = 10;

export const metricsCommand: AddCommand = (run) =>
  new Command('metrics')
    .description(
      'Show recent performance metrics of the connected replica, or longer-term metrics of all replicas and their hosts.',
    )
    .option(
      '--span <span>',
      `time range to show: 30m (5-second resolution) or 24h (1-minute resolution); any other range, up to ${TREND_DAYS}d, implies --all`,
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
        const tell = watch === true ? watchPoll : showOnce;
        if (all !== true && until === undefined && (span === '30m' || span === '24h')) {
          const read = () => client.ask(MetricsOutputSchema, (api, at) => api.metrics.history.query({ span }, at));
          return tell(session, read, (metrics) => metricsView(metrics, points));
        }
        const input = checkInput(TrendsInputSchema, { span, until, points: Math.max(LEAST_STEPS, points) });
        return tell(
          session,
          () => client.ask(TrendsOutputSchema, (api, at) => api.diagnostics.trends.query(input, at)),
          trendsView,
        );
      }),
    );

const showOnce = async <T>(session: Session, read: () => Promise<T>, view: (answer: T) => string): Promise<void> => {
  const answer = await read();
  show(session, answer, () => view(answer));
};
