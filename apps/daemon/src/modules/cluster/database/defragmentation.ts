/** The operation `database.defragment`, which compacts the history, and defragments one member at a time. */

import type { DefragmentResult } from '@quorate/core/cluster/defragmentation';
import type { Member } from '@quorate/core/cluster/member';
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import type { Beginning, OperationDefinition, Step } from '../../../platform/operations/definition';
import type { EtcdLock } from '../../../platform/store/lock';
import { formatMemberLabel, planDefragmentation } from './plan-defragmentation';

export type DefragmentationDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'alarms' | 'compact' | 'disarm'>;
  /** Returns the members as the health observer currently sees them. */
  readonly members: () => readonly Member[];
  /** Defragments one member, and resolves when it has finished. A member runs each `runId` only once. */
  readonly defragment: (member: Member, runId: string, signal: AbortSignal) => Promise<DefragmentResult>;
  /** Acquires the lock that also keeps a replica from restarting its etcd, or returns null if the lock is held. */
  readonly acquireLock: (signal: AbortSignal) => Promise<EtcdLock | null>;
};

// @stored operations/database.defragment
export const DefragmentationSchema = z.object({
  /** The IDs of the members that are still to be defragmented, in their order. */
  pending: z.array(z.string()),
});
type Defragmentation = z.infer<typeof DefragmentationSchema>;

/** The revisions to keep, so that slightly lagging watchers need not read everything again. */
const KEEP_REVISIONS = 1_000n;
const COMPACT_TIMEOUT_MS = 10 * 60_000;
/** Longer than the lease of a lock whose holder has crashed. */
const STEP_TIMEOUT_MS = 15 * 60_000;

/** Discards all but the newest `keep` revisions. */
export const compactHistory = async (
  { etcd }: DefragmentationDeps,
  keep: bigint,
  signal: AbortSignal,
): Promise<void> => {
  const upTo = (await etcd.status({ signal })).revision - keep;
  if (upTo > 0n) await etcd.compact(upTo, { signal, timeoutMs: COMPACT_TIMEOUT_MS });
};

/** Returns false if the cluster would lose its quorum while a member is being defragmented. */
export const canSpareMember = (members: readonly Member[]): boolean => {
  const { voters, toleranceNow } = reportDependableQuorum(members);
  return voters <= 1 || toleranceNow >= 1;
};

/** Plans a new operation. Throws `MEMBERSHIP_NOT_STABLE` if no voter can be spared. */
export const beginDefragmentation = (members: readonly Member[]): Beginning<Defragmentation> => {
  if (!canSpareMember(members))
    throw new AppError('MEMBERSHIP_NOT_STABLE', {
      message: 'the cluster would lose quorum while a member is being defragmented',
      hint: 'Start the replicas that are down, then retry.',
    });
  const { defragment, skipped } = planDefragmentation(members);
  const notes = skipped.map(({ reason }) => `${reason}.`);
  return { title: 'defragmentation of the database', data: { pending: defragment.map(({ id }) => id) }, notes };
};

export const defineDefragmentation = (deps: DefragmentationDeps): OperationDefinition<Defragmentation> => {
  const defragmentNext: Step<Defragmentation>['run'] = async ({ id, isCanceled, data }, { signal }) => {
    const [memberId, ...pending] = data.pending;
    if (memberId === undefined || isCanceled) return { kind: 'finish' };
    const proceed = (note: string) =>
      ({ kind: 'continue', step: 'defragment', changes: { pending }, notes: [note] }) as const;
    const { defragment, skipped } = planDefragmentation(deps.members().filter((member) => member.id === memberId));
    const [member] = defragment;
    if (!canSpareMember(deps.members())) return { kind: 'wait', detail: 'no voter can be spared' };
    if (member === undefined) return proceed(`${skipped[0]?.reason ?? `Member ${memberId} has left the cluster`}.`);
    const lock = await deps.acquireLock(signal);
    if (lock === null) return { kind: 'wait', detail: 'waiting for the maintenance of another member' };
    try {
      const name = formatMemberLabel(member);
      const { bytesBefore, bytesAfter, tookMs } = await deps.defragment(member, id, signal);
      return proceed(`${name}: ${formatBytes(bytesBefore)} → ${formatBytes(bytesAfter)} in ${formatElapsed(tookMs)}`);
    } finally {
      await lock.release();
    }
  };
  return {
    kind: 'database.defragment',
    group: 'hosts',
    access: { role: 'operator', scope: 'cluster' },
    schema: DefragmentationSchema,
    steps: {
      compact: {
        title: 'compacting the history',
        timeoutMs: STEP_TIMEOUT_MS,
        run: (_, { signal }) => compactHistory(deps, KEEP_REVISIONS, signal).then(() => ({ kind: 'next' })),
      },
      // etcd cannot abort a defragmentation, so a cancellation waits for the current member.
      defragment: { title: 'defragmenting', timeoutMs: STEP_TIMEOUT_MS, cancel: 'later', run: defragmentNext },
    },
    describe: ({ step, detail, data }) => {
      const member = step === 'defragment' ? deps.members().find(({ id }) => id === data.pending[0]) : undefined;
      return { detail: detail ?? member?.name ?? null };
    },
    toEvent: (_, { id, state, startedBy, notes }) => {
      const detail = `Requested by ${startedBy}. ${notes.join(', ')}`.slice(0, 1_000);
      return state === 'succeeded' ? { type: 'database.defragmented', subject: id, detail } : null;
    },
  };
};
