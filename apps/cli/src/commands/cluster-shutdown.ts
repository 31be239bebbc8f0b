// Implements `quorate cluster shutdown`, which is also available as `quorate cluster shutdown`.

import { setTimeout as sleep } from 'node:timers/promises';
import { StartShutdownInputSchema } from '@quorate/core/api/cluster-shutdown';
import { TaskSchema } from '@quorate/core/api/tasks';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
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
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, defineCommand, isRetryableQueryError, printResult, validateInput } from './command';
import { requestTask } from './follow-operation';

type Options = {
  readonly yes?: boolean;
  readonly timeout?: string;
  readonly emergency?: boolean;
  readonly dryRun?: boolean;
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

type Read<T> = (signal: AbortSignal) => Promise<T>;

/** Retries a read for at most `limitMs`, for example during an election. Throws the last error or `NO_QUORUM`. */
const readWithin = async <T>(session: Session, limitMs: number, read: Read<T>): Promise<T> => {
  const limit = withTimeout(session.signal, limitMs);
  let failure = new AppError('NO_QUORUM', {
    message: `the cluster has not responded for ${formatDuration(limitMs)}, and has probably lost its quorum`,
  });
  while (!limit.aborted) {
    try {
      return await read(limit);
    } catch (caught) {
      if (limit.aborted) break;
      failure = toAppError(caught);
      if (!isRetryableQueryError(failure)) break;
    }
    await sleep(POLL_MS, undefined, { signal: session.signal });
  }
  throw failure;
};

/** Returns a shutdown by its ID or kind. Throws `NOT_FOUND` if there is none. */
const readShutdown = async (client: QuorateClient, id: string, signal: AbortSignal): Promise<ClusterShutdown> =>
  ClusterShutdownSchema.parse(
    (await client.request(TaskSchema, (api, call) => api.tasks.get.query({ id }, { ...call, signal }))).result,
  );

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
    shutdown = await readWithin(session, maxSilenceMs, (signal) => readShutdown(client, started.id, signal));
  }
  return shutdown;
};

const shutDown = async (session: Session, options: Options): Promise<void> => {
  const input = validateInput(StartShutdownInputSchema, { timeout: options.timeout, isEmergency: options.emergency });
  const client = await session.connect();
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
  await readWithin(session, options.emergency ? MAX_EMERGENCY_SILENCE_MS : MAX_ELECTION_MS, (signal) =>
    readShutdown(client, 'cluster.shutdown', signal).catch((error: unknown) =>
      isAppError(toAppError(error), 'NOT_FOUND') ? null : Promise.reject(error),
    ),
  );
  const task = await requestTask(session, (api, call) => api.clusterShutdown.start.mutate(input, call));
  const started = ClusterShutdownSchema.parse(task.result);
  const maxSilenceMs = options.emergency ? MAX_EMERGENCY_SILENCE_MS : MAX_SILENCE_MS;
  const shutdown = options.wait ? await follow(session, client, { started, maxSilenceMs }) : started;
  const lines = [describeShutdown(shutdown), ...listShutdownProblems(shutdown)];
  if (!isShuttingDown(shutdown) && shutdown.outcome !== 'powered-on')
    throw new AppError('CONFLICT', { message: lines.join(' '), hint: 'The hosts were not powered off.' });
  printResult(session, shutdown, () => toLines(lines));
};

export const clusterShutdownCommand: CommandFactory = (run) =>
  defineCommand(
    'shutdown',
    'Shut down all guests in reverse start order, and then power off all hosts. The VMs start again after the power-on.',
    ['quorate cluster shutdown --dry-run', 'quorate cluster shutdown --emergency --timeout 3m --yes'],
  )
    .option('--timeout <duration>', 'time for all guests together, after which they are powered off (default: 5m)')
    .option(
      '--emergency',
      'for a UPS: continue after any failure and during other operations, and reject a cancellation',
    )
    .option('--dry-run', 'show the plan, and change nothing')
    .option('--no-wait', 'return when the shutdown has started')
    .option('--yes', 'skip the confirmation prompt')
    .action(run(shutDown));
