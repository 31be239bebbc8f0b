// Implements `quorate cluster shutdown`, which is also available as `quorate host shutdown --all`.

import { setTimeout as sleep } from 'node:timers/promises';
import { GetShutdownOutputSchema, StartShutdownInputSchema } from '@quorate/core/api/cluster-shutdown';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import {
  type ClusterShutdown,
  ClusterShutdownSchema,
  isShuttingDown,
  type ShutdownPlan,
  ShutdownPlanSchema,
} from '@quorate/core/hosts/shutdown';
import { describeShutdown, listShutdownProblems, listShutdownSteps } from '@quorate/core/hosts/shutdown-plan';
import { formatDuration } from '@quorate/core/text/duration';
import { withTimeout } from '@quorate/kit/abort';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatTimestamp } from '../view/format';
import { formatKeyValues } from '../view/table';
import {
  type CommandFactory,
  confirm,
  defineCommand,
  isRetryableQueryError,
  printResult,
  validateInput,
} from './command';

type Options = {
  readonly yes?: boolean;
  readonly timeout?: string;
  readonly emergency?: boolean;
  readonly dryRun?: boolean;
  readonly show?: boolean;
  readonly cancel?: boolean;
  readonly wait: boolean;
};

const POLL_MS = 500;
/** The command gives up after this time without a response or without progress, so that a UPS script continues. */
const MAX_SILENCE_MS = 30_000;
const MAX_OVERRUN_MS = 60_000;
const MAX_ELECTION_MS = 10_000;
/**
 * Replaces the limits for silence and elections in an emergency. Without quorum, the UPS script must power off the host
 * while its HA guests still have time to shut down, and the default lease leaves them 20 seconds.
 */
const MAX_EMERGENCY_SILENCE_MS = 5_000;

const toLines = (lines: readonly string[]): string => lines.map((line) => `${sanitizeLine(line)}\n`).join('');

const formatPlan = (plan: ShutdownPlan): string =>
  toLines([
    ...listShutdownSteps(plan).map((step, index) => `${index + 1}. ${step}`),
    ...plan.warnings.map((text) => `Warning: ${text}`),
    ...plan.blockers.map((text) => `Blocked: ${text}`),
    'Quorate cannot power the hosts on again. Use their power buttons, BMCs or firmware settings.',
  ]);

const formatShutdown = (shutdown: ClusterShutdown | null): string =>
  shutdown === null
    ? 'The cluster has not been shut down.\n'
    : formatKeyValues([
        ['State', describeShutdown(shutdown)],
        ['Requested', `${formatTimestamp(shutdown.requestedAt, Date.now())} by ${shutdown.requestedBy}`],
        ['Emergency', shutdown.isEmergency ? 'yes' : 'no'],
      ]) + toLines(listShutdownProblems(shutdown));

const getLatest = (client: QuorateClient, signal?: AbortSignal) =>
  client.request(GetShutdownOutputSchema, (api, call) =>
    api.clusterShutdown.get.query(undefined, { ...call, signal: signal ?? call.signal }),
  );

/** Retries `getLatest` for at most `limitMs`, for example during an election. Throws the last error or `NO_QUORUM`. */
const waitForLatest = async (session: Session, client: QuorateClient, limitMs: number) => {
  const limit = withTimeout(session.signal, limitMs);
  let failure = new AppError('NO_QUORUM', {
    message: `the cluster has not responded for ${formatDuration(limitMs)}, and has probably lost its quorum`,
  });
  while (!limit.aborted) {
    try {
      return await getLatest(client, limit);
    } catch (caught) {
      if (limit.aborted) break;
      failure = toAppError(caught);
      if (!isRetryableQueryError(failure)) break;
    }
    await sleep(POLL_MS, undefined, { signal: session.signal });
  }
  throw failure;
};

const cancel = async (session: Session, client: QuorateClient): Promise<void> => {
  const { shutdown } = await getLatest(client);
  if (shutdown === null || !isShuttingDown(shutdown))
    throw new AppError('NOT_FOUND', { message: 'no cluster shutdown is in progress', hint: 'Nothing has to be done.' });
  const canceled = await client.request(ClusterShutdownSchema, (api, call) =>
    api.clusterShutdown.cancel.mutate({ id: shutdown.id }, call),
  );
  printResult(session, canceled, () => toLines([describeShutdown(canceled)]));
};

/** Prints the progress, and returns the shutdown once the replicas are being powered off or the shutdown has ended. */
const follow = async (
  session: Session,
  client: QuorateClient,
  { started, maxSilenceMs }: { readonly started: ClusterShutdown; readonly maxSilenceMs: number },
): Promise<ClusterShutdown> => {
  const allowedMs = Date.parse(started.deadline) - Date.parse(started.requestedAt) + MAX_OVERRUN_MS;
  const startedAt = performance.now();
  let shutdown = started;
  let printed = '';
  while (shutdown.phase === 'stopping-vms' || shutdown.phase === 'stopping-nodes') {
    const text = toLines([describeShutdown(shutdown)]);
    if (text !== printed && !session.isJson) session.terminal.out(text);
    printed = text;
    if (performance.now() - startedAt > allowedMs)
      throw new AppError('TIMEOUT', { message: 'the cluster shutdown has not finished in time' });
    await sleep(POLL_MS, undefined, { signal: session.signal });
    const latest = (await waitForLatest(session, client, maxSilenceMs)).shutdown;
    if (latest === null) throw new AppError('CONFLICT', { message: 'a cluster restore has ended the shutdown' });
    shutdown = latest;
  }
  return shutdown;
};

const shutDown = async (session: Session, options: Options): Promise<void> => {
  const input = validateInput(StartShutdownInputSchema, { timeout: options.timeout, isEmergency: options.emergency });
  const client = await session.connect();
  if (options.cancel) return cancel(session, client);
  if (options.show) {
    const latest = await getLatest(client);
    return printResult(session, latest, () => formatShutdown(latest.shutdown));
  }
  if (options.dryRun || !options.yes) {
    const plan = await client.request(ShutdownPlanSchema, (api, call) =>
      api.clusterShutdown.plan.query(undefined, call),
    );
    if (options.dryRun) return printResult(session, plan, () => formatPlan(plan));
    if (!session.isJson) session.terminal.out(formatPlan(plan));
    await confirm(session, {
      expected: 'shutdown',
      operation: 'shutting down the cluster',
      action: 'stop all VMs and power off all hosts',
      pastParticiple: 'stopped',
    });
  }
  // Without quorum, the write would fail only after a minute of battery time.
  await waitForLatest(session, client, options.emergency ? MAX_EMERGENCY_SILENCE_MS : MAX_ELECTION_MS);
  const started = await client.request(ClusterShutdownSchema, (api, call) =>
    api.clusterShutdown.start.mutate(input, call),
  );
  const maxSilenceMs = options.emergency ? MAX_EMERGENCY_SILENCE_MS : MAX_SILENCE_MS;
  const shutdown = options.wait ? await follow(session, client, { started, maxSilenceMs }) : started;
  const lines = [describeShutdown(shutdown), ...listShutdownProblems(shutdown)];
  if (!isShuttingDown(shutdown) && shutdown.outcome !== 'powered-on')
    throw new AppError('CONFLICT', { message: lines.join(' '), hint: 'The hosts were not powered off.' });
  printResult(session, shutdown, () => toLines(lines));
};

const defineShutdown = (prefix: string) =>
  defineCommand(
    'shutdown',
    'Shut down all guests in reverse start order, and then power off all hosts. The VMs start again after the power-on.',
    [`${prefix} --dry-run`, prefix, `${prefix} --cancel`, `${prefix} --emergency --timeout 3m --yes`],
  )
    .option('--timeout <duration>', 'time for all guests together, after which they are powered off (default: 5m)')
    .option(
      '--emergency',
      'for a UPS: continue after any failure and during other host operations, and reject --cancel',
    )
    .addOption(new Option('--dry-run', 'show the plan, and change nothing').conflicts(['show', 'cancel']))
    .addOption(new Option('--show', 'show the current or the last shutdown').conflicts('cancel'))
    .option('--cancel', 'cancel the shutdown while the guests stop, and start them again')
    .option('--no-wait', 'return when the shutdown has started')
    .option('--yes', 'skip the confirmation prompt');

export const clusterShutdownCommand: CommandFactory = (run) =>
  defineShutdown('quorate cluster shutdown').action(run(shutDown));

/** The option is required, so that no user mistakes the command for the shutdown of one host. */
export const hostShutdownCommand: CommandFactory = (run) =>
  defineShutdown('quorate host shutdown --all')
    .requiredOption('--all', 'confirm that the command applies to all hosts')
    .action(run(shutDown));
