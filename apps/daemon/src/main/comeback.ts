/**
 * What the daemon does after a run that failed: it ends only where `endings` says so. Else it tells why it waits and begins anew: after a pause that grows,
 * or as soon as what was wrong has changed. A replica that the cluster went on without asks to be let in again meanwhile.
 */
import { type EndingName, endingOf, endings } from '@quorate/core/endings/endings';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import type { RejoinReason } from '@quorate/core/join/rejoin';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import { createAdminSocket } from '../api/admin-socket';
import { readJoinerState } from '../modules/cluster/join/joiner-state';
import { joinWithTicket, knownIdentity, openRejoinAsker, type Seeker } from './ask-rejoin';
import { dataMark } from './data-mark';
import type { RunOptions } from './run-options';

/** `again`: the next run may begin. `end`: the process has to end. `stopped`: it was stopped while it waited. */
export type Comeback = 'again' | 'end' | 'stopped';

type Failed = Seeker & {
  readonly failure: AppError;
  /** The first run of this process has failed. */
  readonly isFirstRun: boolean;
  readonly stop: AbortSignal;
  /** Told before it waits. */
  readonly onWait?: () => void;
};

const PAUSES = { baseMs: 2_000, maxMs: 30_000 };
const LOOK_EVERY_MS = 1_000;
const ASK_EVERY_MS = 5_000;
/** A volume that is mounted late is back by then; a disk that was replaced is not. */
const AWAY_PATIENCE_MS = 10 * 60_000;

/** Why a replica of such an ending may ask to be let in again. */
const REASONS: { readonly [Name in EndingName]?: RejoinReason } = {
  removed: 'removed',
  'left-behind': 'fenced',
  'data-corrupt': 'damaged',
  'data-missing': 'damaged',
};

/** One for each process: pauses grow while runs go on failing for the same reason. */
export const createComeback = (): ((failed: Failed) => Promise<Comeback>) => {
  const pauses = createBackoff(PAUSES);
  let last: { readonly ending: EndingName; readonly sinceMs: number } | null = null;
  return async (failed) => {
    const { config, paths, logger, failure, stop } = failed;
    const hasServed = (await knownIdentity(paths.dataDir))?.hasServed ?? false;
    const ending = endingOf({
      code: failure.code,
      reason: failure.data.reason,
      hasServed,
      isFirstRun: failed.isFirstRun,
    });
    if (endings[ending].ends === 'process' || (ending === 'removed' && config.membership.rejoin === 'never'))
      return 'end';
    if (last?.ending !== ending) {
      last = { ending, sinceMs: systemClock.monotonic() };
      pauses.reset();
    }
    const pauseMs = pauses.next();
    const facts = {
      exitReason: ending,
      code: failure.code,
      chain: errorChain(failure),
      hint: failure.hint,
      data: failure.data,
      recovery: endings[ending].backBy,
      retryInMs: pauseMs,
    };
    logger.error(facts, 'failed to run the replica; retrying');
    failed.onWait?.();
    const room = await openWaitingRoom(failed, failure);
    try {
      return await untilAgain(failed, {
        ending,
        pauseMs,
        sinceMs: last.sinceMs,
        signal: AbortSignal.any([stop, room.woken]),
      });
    } finally {
      await room.close();
    }
  };
};

type Waiting = {
  readonly ending: EndingName;
  readonly pauseMs: number;
  readonly sinceMs: number;
  readonly signal: AbortSignal;
};

const untilAgain = async (failed: Failed, { ending, pauseMs, sinceMs, signal }: Waiting): Promise<Comeback> => {
  const { paths, logger, stop } = failed;
  const mark = () => dataMark(paths.etcdDataDir);
  const before = await mark();
  const beganMs = systemClock.monotonic();
  // Data that were refused are tried again only when they are others: etcd might take them the next time, and forget what it had confirmed. Those that went
  // back in time are judged anew: a cluster that lost its quorum meanwhile may need them.
  const isDue = async (): Promise<boolean> =>
    (await readJoinerState(paths.dataDir).catch(() => null)) !== null ||
    (ending === 'data-corrupt' && failed.failure.data.wentBack !== true
      ? (await mark()) !== before
      : ending !== 'removed' && systemClock.monotonic() - beganMs >= pauseMs);
  const reason = REASONS[ending];
  const asker = reason === undefined ? null : await openRejoinAsker(failed, failed.failure).catch(() => null);
  let nextAskMs = ending === 'data-missing' ? sinceMs + AWAY_PATIENCE_MS : beganMs;
  let isWaiting = false;
  try {
    while (!signal.aborted) {
      if (asker !== null && reason !== undefined && systemClock.monotonic() >= nextAskMs) {
        const answer = await asker.ask(reason, signal);
        nextAskMs = systemClock.monotonic() + ASK_EVERY_MS;
        if (answer?.verdict === 'admitted') {
          await joinWithTicket(failed, answer.ticket);
          return 'again';
        }
        if (answer?.verdict === 'refused' && ending === 'removed') {
          logger.warn({ reason: answer.why }, "the cluster denied this host's rejoin request");
          return 'end';
        }
        if (answer?.verdict === 'waiting' && !isWaiting) {
          isWaiting = true;
          const approve = `quorate cluster rejoin approve ${failed.config.etcd.name}`;
          logger.warn({ approve }, 'waiting for an administrator to approve the rejoin request on another replica');
        }
      }
      if (await isDue()) return 'again';
      await systemClock.sleep(Math.min(LOOK_EVERY_MS, pauseMs), signal).catch(() => undefined);
    }
    return stop.aborted ? 'stopped' : 'again';
  } catch (error) {
    if (stop.aborted) return 'stopped';
    logger.warn({ chain: errorChain(error) }, 'failed to send the rejoin request');
    return 'again';
  } finally {
    asker?.close();
  }
};

/** Between a run that failed and the next: commands on this host learn what this replica waits for, and can have it begin at once. */
type WaitingRoom = {
  /** Aborts when somebody asks this replica to begin, now. */
  readonly woken: AbortSignal;
  readonly close: () => Promise<void>;
};

/** Never throws: what cannot be listened on now may be why this replica waits. */
const openWaitingRoom = async (
  { config, paths, logger }: Pick<RunOptions, 'config' | 'paths' | 'logger'>,
  failure: AppError,
): Promise<WaitingRoom> => {
  const { code, message, hint } = failure;
  const woken = new AbortController();
  const state = () => ({
    pid: process.pid,
    stage: 'waiting' as const,
    memberName: config.etcd.name,
    dataDir: paths.dataDir,
    log: [],
    error: { code, message, hint },
  });
  const obstacle = new AppError('STARTING', {
    message: `this replica failed to start and is retrying automatically: ${message}`,
    hint,
  });
  const local = { state, restart: () => woken.abort() };
  const socket = await createAdminSocket({
    services: () => null,
    local,
    obstacle,
    logger: logger.child({ component: 'admin-socket' }),
  });
  await socket
    .listen(paths.adminSocket)
    .catch((error: unknown) => logger.debug({ err: error }, 'failed to open the admin socket while waiting to retry'));
  return { woken: woken.signal, close: () => socket.close() };
};
