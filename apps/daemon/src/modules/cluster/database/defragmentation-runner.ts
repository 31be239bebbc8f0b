/**
 * Frees space in the etcd database: compacts the history, defragments every member, and clears the NOSPACE alarm. It
 * never deletes records.
 *
 * A full database rejects writes, so the progress is kept in memory, and other replicas read it from this replica's
 * status.
 */
import type { DefragmentResult, DefragmentStatus, DefragmentStep } from '@quorate/core/cluster/defragmentation';
import type { Member } from '@quorate/core/cluster/member';
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { DATABASE_WARN_RATIO } from '@quorate/core/health/storage-checks';
import { formatElapsed } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdLock } from '../../../platform/store/lock';
import { formatMemberLabel, planDefragmentation } from './plan-defragmentation';

export type DefragmentationDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'alarms' | 'compact' | 'disarm'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly replica: string;
  readonly quotaBytes: number;
  /** Returns the members as the health observer currently sees them. */
  readonly members: () => readonly Member[];
  /** Defragments one member, and resolves when it has finished. */
  readonly defragment: (member: Member, signal: AbortSignal) => Promise<DefragmentResult>;
  /**
   * Acquires the cluster-wide lock that defragmentation jobs also use, or returns null if the lock is held. Called only
   * while etcd accepts writes.
   */
  readonly acquireLock: (signal: AbortSignal) => Promise<EtcdLock | null>;
  readonly signal: AbortSignal;
};

/**
 * The revisions to keep unless the database is full, so that slightly lagging watchers need not read everything again.
 */
const KEEP_REVISIONS = 1_000n;
const COMPACT_TIMEOUT_MS = 10 * 60_000;

const INITIAL_STATE: DefragmentStatus = {
  phase: 'none',
  replica: '',
  startedAt: null,
  endedAt: null,
  steps: [],
  error: null,
};

/** Creates the runner that performs one cluster-wide defragmentation at a time on this replica. */
export const createDefragmentationRunner = (deps: DefragmentationDeps) => {
  let state = INITIAL_STATE;
  let running: Promise<void> | null = null;
  const now = (): string => new Date(deps.clock.now()).toISOString();

  const execute = async (): Promise<void> => {
    const tracker = createStepTracker((steps) => {
      state = { ...state, steps };
    });
    try {
      await defragmentCluster(deps, tracker);
      state = { ...state, phase: 'done', endedAt: now() };
    } catch (thrown) {
      const { code, message, hint } = toAppError(thrown);
      deps.logger.error({ err: thrown }, 'failed to compact and defragment the etcd database');
      state = { ...state, phase: 'failed', endedAt: now(), error: { code, message, hint } };
    }
  };

  return {
    state: (): DefragmentStatus => state,
    /** Returns the state to report to other replicas, or null if no run has been started here. */
    reportedState: (): DefragmentStatus | null => (state.phase === 'none' ? null : state),
    /**
     * Starts a run, or returns the state of the run in progress. `onEnd` is called once if this call started a run,
     * even if the run fails.
     */
    start: (onEnd: (finalState: DefragmentStatus) => Promise<void>): DefragmentStatus => {
      if (running !== null) return state;
      state = { ...INITIAL_STATE, phase: 'running', replica: deps.replica, startedAt: now() };
      running = execute()
        .then(() => onEnd(state))
        .catch((error: unknown) =>
          deps.logger.warn({ err: error }, 'failed to record the result of the defragmentation'),
        )
        .finally(() => {
          running = null;
        });
      return state;
    },
  };
};
export type DefragmentationRunner = ReturnType<typeof createDefragmentationRunner>;

const defragmentCluster = async (deps: DefragmentationDeps, tracker: StepTracker): Promise<void> => {
  const { etcd, signal } = deps;
  const isFull = (await etcd.alarms({ signal })).some(({ kind }) => kind === 'NOSPACE');
  const plan = planDefragmentation(deps.members());
  const compaction = tracker.add({ action: 'compact', member: null });
  const defragmentations = plan.defragment.map((member) => ({
    member,
    step: tracker.add({ action: 'defragment', member: formatMemberLabel(member) }),
  }));
  for (const { member, reason } of plan.skipped)
    tracker.add({ action: 'defragment', member: formatMemberLabel(member) }).set({ phase: 'skipped', message: reason });
  const disarmStep = isFull ? tracker.add({ action: 'disarm', member: null }) : null;
  const lock = isFull ? null : await deps.acquireLock(signal);
  if (!isFull && lock === null)
    throw new AppError('CONFLICT', {
      message: 'another defragmentation is already in progress',
      hint: 'Wait for the defragmentation to finish. "quorate job list" shows the running jobs.',
    });
  try {
    await compaction.run(() => compact(deps, isFull));
    for (const { member, step } of defragmentations) {
      requireSpareVoter(deps.members(), isFull);
      await step.run(async () => {
        const { bytesBefore, bytesAfter, tookMs } = await deps.defragment(member, signal);
        return { message: `took ${formatElapsed(tookMs)}`, bytesBefore, bytesAfter };
      });
    }
  } finally {
    await lock?.release();
  }
  await disarmStep?.run(() => disarm(deps, tracker.steps()));
};

const compact = async ({ etcd, signal }: DefragmentationDeps, isFull: boolean): Promise<StepResult> => {
  const before = await etcd.status({ signal });
  const upTo = isFull ? before.revision : before.revision - KEEP_REVISIONS;
  if (upTo > 0n) await etcd.compact(upTo, { signal, timeoutMs: COMPACT_TIMEOUT_MS });
  const after = await etcd.status({ signal });
  const message =
    upTo > 0n
      ? `compacted the history before revision ${upTo} (sizes refer to the space in use, not the file size)`
      : 'there is not enough history to compact';
  return { message, bytesBefore: Number(before.dbInUseBytes), bytesAfter: Number(after.dbInUseBytes) };
};

/**
 * Throws if defragmenting a member would cost the quorum. A full database is exempt, because it rejects writes anyway.
 */
const requireSpareVoter = (members: readonly Member[], isFull: boolean): void => {
  const { voters, toleranceNow } = reportDependableQuorum(members);
  if (isFull || voters <= 1 || toleranceNow >= 1) return;
  throw new AppError('MEMBERSHIP_NOT_STABLE', {
    message: 'the cluster would lose quorum while a member is being defragmented',
    hint: 'Start the replicas that are down, then retry.',
  });
};

const disarm = async (
  { etcd, quotaBytes, signal }: DefragmentationDeps,
  steps: readonly DefragmentStep[],
): Promise<StepResult> => {
  const alarms = (await etcd.alarms({ signal })).filter(({ kind }) => kind === 'NOSPACE');
  for (const alarm of alarms) await etcd.disarm(alarm, { signal });
  const largest = Math.max(
    0,
    ...steps.flatMap(({ action, bytesAfter }) => (action === 'defragment' && bytesAfter !== null ? [bytesAfter] : [])),
  );
  const usedPercent = Math.floor((100 * largest) / quotaBytes);
  const message =
    largest < DATABASE_WARN_RATIO * quotaBytes
      ? 'the cluster is accepting writes again'
      : `the cluster is accepting writes again, but ${usedPercent}% of the quota is in use; delete unneeded data or increase the quota`;
  return { message, bytesBefore: null, bytesAfter: null };
};

type StepResult = {
  /** The message that is shown for the step. */
  readonly message: string;
  readonly bytesBefore: number | null;
  readonly bytesAfter: number | null;
};

type TrackedStep = {
  readonly set: (changes: Partial<DefragmentStep>) => void;
  /** Runs the step and records its progress and result. Rethrows the step's error. */
  readonly run: (action: () => Promise<StepResult>) => Promise<void>;
};
type StepTracker = {
  readonly add: (step: Pick<DefragmentStep, 'action' | 'member'>) => TrackedStep;
  readonly steps: () => readonly DefragmentStep[];
};

const MESSAGE_MAX_LENGTH = 500;

const createStepTracker = (onChange: (steps: DefragmentStep[]) => void): StepTracker => {
  const steps: DefragmentStep[] = [];
  const add: StepTracker['add'] = (step) => {
    const index = steps.push({ ...step, phase: 'waiting', message: '', bytesBefore: null, bytesAfter: null }) - 1;
    const set: TrackedStep['set'] = (changes) => {
      const before = steps[index];
      if (before !== undefined) steps[index] = { ...before, ...changes };
      onChange([...steps]);
    };
    set({});
    return {
      set,
      run: async (action) => {
        set({ phase: 'running' });
        try {
          set({ phase: 'done', ...(await action()) });
        } catch (error) {
          set({ phase: 'failed', message: toAppError(error).message.slice(0, MESSAGE_MAX_LENGTH) });
          throw error;
        }
      },
    };
  };
  return { add, steps: () => steps };
};
