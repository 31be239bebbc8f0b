/**
 * Gets the space of a full database back: compacts, defragments every member, takes the alarm back.
 *
 * Owns: one run at a time on this replica, and what it tells of it. It writes nothing to the cluster while it runs, because nothing can be written
 * while the database is full; its progress is in memory and told to the other replicas with their status calls. Never: deletes a record.
 */
import type { Defragmented, ReclaimState, ReclaimStep } from '@quorate/core/api/database';
import type { Member } from '@quorate/core/cluster/member';
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { DATABASE_WARN_PART } from '@quorate/core/health/evaluate';
import { formatElapsed } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Held } from '../../../platform/store/held-key';
import { labelOf, planReclaim } from './plan-reclaim';

export type ReclaimDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'alarms' | 'compact' | 'disarm'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly replica: string;
  readonly quotaBytes: number;
  /** Members as the health observer sees them now. */
  readonly members: () => readonly Member[];
  /** Of one member, until it is done. */
  readonly defragment: (member: Member, signal: AbortSignal) => Promise<Defragmented>;
  /** The place in the line that defragmenting by job takes too; null: somebody else has it. Asked for only while writes are taken. */
  readonly takeTurn: (signal: AbortSignal) => Promise<Held | null>;
  readonly signal: AbortSignal;
};

/** While writes are taken, whoever follows records and is not further behind goes on without reading everything anew. */
const KEEP_REVISIONS = 1_000n;
const COMPACT_MS = 10 * 60_000;

const NOTHING: ReclaimState = { phase: 'none', replica: '', startedAt: null, endedAt: null, steps: [], error: null };

export const createReclaim = (deps: ReclaimDeps) => {
  let state = NOTHING;
  let running: Promise<void> | null = null;
  const now = (): string => new Date(deps.clock.now()).toISOString();

  const work = async (): Promise<void> => {
    const notebook = createNotebook((steps) => {
      state = { ...state, steps };
    });
    try {
      await reclaim(deps, notebook);
      state = { ...state, phase: 'done', endedAt: now() };
    } catch (thrown) {
      const { code, message, hint } = toAppError(thrown);
      deps.logger.error({ err: thrown }, 'failed to compact and defragment the etcd database');
      state = { ...state, phase: 'failed', endedAt: now(), error: { code, message, hint } };
    }
  };

  return {
    state: (): ReclaimState => state,
    /** For other replicas: null while there is nothing to tell. */
    told: (): ReclaimState | null => (state.phase === 'none' ? null : state),
    /** Begins, or tells of the run that is under way. `onEnd` is called once for what was begun here, also after a failure. */
    start: (onEnd: (end: ReclaimState) => Promise<void>): ReclaimState => {
      if (running !== null) return state;
      state = { ...NOTHING, phase: 'running', replica: deps.replica, startedAt: now() };
      running = work()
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
export type Reclaim = ReturnType<typeof createReclaim>;

const reclaim = async (deps: ReclaimDeps, notebook: Notebook): Promise<void> => {
  const { etcd, signal } = deps;
  const isFull = (await etcd.alarms({ signal })).some(({ kind }) => kind === 'NOSPACE');
  const plan = planReclaim(deps.members());
  const compaction = notebook.add({ what: 'compact', member: null });
  const defragmentations = plan.defragment.map((member) => ({
    member,
    step: notebook.add({ what: 'defragment', member: labelOf(member) }),
  }));
  for (const { member, why } of plan.skipped)
    notebook.add({ what: 'defragment', member: labelOf(member) }).set({ phase: 'skipped', words: why });
  const disarming = isFull ? notebook.add({ what: 'disarm', member: null }) : null;
  const turn = isFull ? null : await deps.takeTurn(signal);
  if (!isFull && turn === null)
    throw new AppError('CONFLICT', {
      message: 'another defragmentation is already in progress',
      hint: 'Wait for the defragmentation to finish. "quorate job list" shows the running jobs.',
    });
  try {
    await compaction.run(() => compact(deps, isFull));
    for (const { member, step } of defragmentations) {
      requireSpare(deps.members(), isFull);
      await step.run(async () => {
        const { bytesBefore, bytesAfter, tookMs } = await deps.defragment(member, signal);
        return { words: `took ${formatElapsed(tookMs)}`, bytesBefore, bytesAfter };
      });
    }
  } finally {
    await turn?.release();
  }
  await disarming?.run(() => disarm(deps, notebook.steps()));
};

const compact = async ({ etcd, signal }: ReclaimDeps, isFull: boolean): Promise<Told> => {
  const before = await etcd.status({ signal });
  const upTo = isFull ? before.revision : before.revision - KEEP_REVISIONS;
  if (upTo > 0n) await etcd.compact(upTo, { signal, timeoutMs: COMPACT_MS });
  const after = await etcd.status({ signal });
  const words =
    upTo > 0n
      ? `compacted the history before revision ${upTo} (sizes refer to the space in use, not the file size)`
      : 'there is not enough history to compact';
  return { words, bytesBefore: Number(before.dbInUseBytes), bytesAfter: Number(after.dbInUseBytes) };
};

/** Nothing can be written anyway while it is full: then a moment without quorum costs less than going on like that. */
const requireSpare = (members: readonly Member[], isFull: boolean): void => {
  const { voters, toleranceNow } = reportDependableQuorum(members);
  if (isFull || voters <= 1 || toleranceNow >= 1) return;
  throw new AppError('MEMBERSHIP_NOT_STABLE', {
    message: 'the cluster would lose quorum while a member is being defragmented',
    hint: 'Start the replicas that are down, then retry.',
  });
};

const disarm = async ({ etcd, quotaBytes, signal }: ReclaimDeps, steps: readonly ReclaimStep[]): Promise<Told> => {
  const alarms = (await etcd.alarms({ signal })).filter(({ kind }) => kind === 'NOSPACE');
  for (const alarm of alarms) await etcd.disarm(alarm, { signal });
  const largest = Math.max(
    0,
    ...steps.flatMap(({ what, bytesAfter }) => (what === 'defragment' && bytesAfter !== null ? [bytesAfter] : [])),
  );
  const part = Math.floor((100 * largest) / quotaBytes);
  const words =
    largest < DATABASE_WARN_PART * quotaBytes
      ? 'the cluster is accepting writes again'
      : `the cluster is accepting writes again, but ${part}% of the quota is in use; delete unneeded data or increase the quota`;
  return { words, bytesBefore: null, bytesAfter: null };
};

type Told = { readonly words: string; readonly bytesBefore: number | null; readonly bytesAfter: number | null };

type NotedStep = {
  readonly set: (part: Partial<ReclaimStep>) => void;
  /** Notes how it goes; throws what it failed with. */
  readonly run: (act: () => Promise<Told>) => Promise<void>;
};
type Notebook = {
  readonly add: (step: Pick<ReclaimStep, 'what' | 'member'>) => NotedStep;
  readonly steps: () => readonly ReclaimStep[];
};

const WORDS_MAX = 500;

const createNotebook = (tell: (steps: ReclaimStep[]) => void): Notebook => {
  const steps: ReclaimStep[] = [];
  const add: Notebook['add'] = (step) => {
    const at = steps.push({ ...step, phase: 'waiting', words: '', bytesBefore: null, bytesAfter: null }) - 1;
    const set: NotedStep['set'] = (part) => {
      const before = steps[at];
      if (before !== undefined) steps[at] = { ...before, ...part };
      tell([...steps]);
    };
    set({});
    return {
      set,
      run: async (act) => {
        set({ phase: 'running' });
        try {
          set({ phase: 'done', ...(await act()) });
        } catch (error) {
          set({ phase: 'failed', words: toAppError(error).message.slice(0, WORDS_MAX) });
          throw error;
        }
      },
    };
  };
  return { add, steps: () => steps };
};
