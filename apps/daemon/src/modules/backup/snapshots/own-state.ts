/** How backups go on this replica: kept here, and told to the cluster as often as it changes and the cluster takes it. */
import { isDeepStrictEqual } from 'node:util';
import type { BackupState } from '@quorate/core/backup/catalogue';
import { isSameBucket } from '@quorate/core/backup/off-site-place';
import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { freeBytesIn } from './snapshot-dir';
import type { BackupsStore } from './store';

type StateDeps = {
  readonly store: Pick<BackupsStore, 'state' | 'changeState'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Whether a directory lies on the disk of the data that its snapshots protect. Throws while it is not there. Absent: nobody looks. */
  readonly isOnDataDisk?: (dir: string) => Promise<boolean>;
  /** The cluster has been told of a change. */
  readonly onTold: () => void;
};
type Following = Pick<BackupState, 'offSite' | 'ping'>;

/** Beyond this the free space has changed enough to be told again. */
const FREE_CHANGE = 0.1;

/** `offSite` and `ping` where there is something of that kind. */
export const createOwnState = (
  { store, clock, logger, onTold, isOnDataDisk }: StateDeps,
  own: Pick<BackupState, 'replica' | 'policy' | 'fileRules' | 'said' | 'offSite' | 'ping'>,
) => {
  let state: BackupState = {
    v: 1,
    ...own,
    freeBytes: null,
    lastSuccessAtMs: null,
    lastFailure: null,
    failuresInRow: 0,
    nextAtMs: null,
  };
  let told: BackupState | null = null;
  /** As the run before left it; undefined: not read yet. */
  let earlier: BackupState | null | undefined;

  const load = async (signal: AbortSignal): Promise<void> => {
    if (earlier !== undefined) return;
    earlier = await store.state(own.replica, signal);
    const { lastSuccessAtMs = null, lastFailure = null, failuresInRow = 0 } = earlier ?? {};
    // What happened before the load, while the cluster did not answer, is newer.
    if (state.lastSuccessAtMs === null && state.lastFailure === null)
      state = { ...state, lastSuccessAtMs, lastFailure, failuresInRow };
    state = withFollowing(state, going(state, earlier));
  };

  return {
    now: (): BackupState => state,
    load,
    succeeded: (): void => {
      state = { ...state, lastSuccessAtMs: clock.now(), lastFailure: null, failuresInRow: 0 };
    },
    failed: ({ code, message, hint }: AppError): void => {
      state = {
        ...state,
        lastFailure: { atMs: clock.now(), code, message, hint },
        failuresInRow: state.failuresInRow + 1,
      };
    },
    /** The newest backup is good, and something else about it is not. False: that is known already. */
    troubled: ({ code, message, hint }: AppError): boolean => {
      if (state.lastFailure?.code === code && state.lastFailure.message === message) return false;
      state = { ...state, lastFailure: { atMs: clock.now(), code, message, hint } };
      return true;
    },
    /** What was wrong with the directory is over. */
    cleared: (): void => {
      state = { ...state, lastFailure: null, failuresInRow: 0 };
    },
    /** How it goes with what follows a backup. */
    follow: (part: Following): void => {
      state = { ...state, ...part };
    },
    /** What follows a backup from now on: where it was so before, it goes on as it went. */
    followsFrom: (part: Following): void => {
      state = withFollowing(
        state,
        going(part, { offSite: state.offSite ?? earlier?.offSite, ping: state.ping ?? earlier?.ping }),
      );
    },
    /** Other rules hold from now on. */
    ruled: (part: Pick<BackupState, 'policy' | 'followedEdit' | 'wantedRetention'>): void => {
      state = { ...state, ...part };
    },
    planned: (nextAtMs: number | null): void => {
      state = { ...state, nextAtMs };
    },
    /** Writes what has changed. Never throws: it is written the next time. */
    tell: async (signal: AbortSignal): Promise<void> => {
      try {
        await load(signal);
        const { dir } = state.policy;
        const freeBytes = dir === '' ? null : await freeBytesIn(dir);
        const isBesideData = (await isOnDataDisk?.(dir).catch(() => undefined)) ?? state.isOnDataDisk;
        if (isBesideData !== undefined) state = { ...state, isOnDataDisk: isBesideData };
        const next = {
          ...state,
          freeBytes: isAlike(freeBytes, told?.freeBytes ?? null) ? (told?.freeBytes ?? null) : freeBytes,
        };
        if (isDeepStrictEqual(next, told)) return;
        await store.changeState(own.replica, (before) => (isDeepStrictEqual(before, next) ? undefined : next), {
          signal,
        });
        told = next;
        onTold();
      } catch (error) {
        if (!signal.aborted) logger.warn({ chain: errorChain(error) }, 'failed to save the backup status');
      }
    },
  };
};
export type OwnState = ReturnType<typeof createOwnState>;

type Before = {
  readonly offSite?: BackupState['offSite'] | undefined;
  readonly ping?: BackupState['ping'] | undefined;
};

/** What there is now, as it went before, unless it has gone on already. What was kept of another bucket tells nothing of this one. */
const going = ({ offSite, ping }: Following, before: Before | null): Following => ({
  ...(offSite === undefined
    ? {}
    : {
        offSite:
          isUntried(offSite) && isSameBucket(before?.offSite?.place ?? '', offSite.place)
            ? (before?.offSite ?? offSite)
            : offSite,
      }),
  ...(ping === undefined ? {} : { ping: isUntried(ping) ? (before?.ping ?? ping) : ping }),
});

const isUntried = ({ lastSuccessAtMs, lastFailure }: NonNullable<Following['offSite'] | Following['ping']>): boolean =>
  lastSuccessAtMs === null && lastFailure === null;

const withFollowing = (
  { offSite: _offSite, ping: _ping, ...state }: BackupState,
  following: Following,
): BackupState => ({ ...state, ...following });

const isAlike = (one: number | null, other: number | null): boolean =>
  one !== null && other !== null && Math.abs(one - other) <= FREE_CHANGE * Math.max(one, other);
