/**
 * Stores whether a job with a commit point finishes or is undone. A commit, a cancellation and a final failure all
 * create the same key, so exactly one of them decides. See "Commit points" in ../DESIGN.md.
 */
import { type DecisionRecord, DecisionRecordSchema, type UndoDecision } from '@quorate/core/jobs/job-record';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { commit, type Txn } from '../../../platform/store/txn';
import { readOrNull } from './records';
import { absent, type JobsEtcd, type Registration, registered } from './worker-store';

const codec = createCodec(DecisionRecordSchema);

export const CANCELED: UndoDecision = {
  v: 1,
  action: 'undo',
  cause: 'canceled',
  error: { code: 'CANCELLED', message: 'the job was canceled' },
};

/** An unreadable decision counts as a commit, because undoing a committed job could destroy data. */
const parseDecision = (kv: KeyValue): DecisionRecord =>
  readOrNull(kv, codec.decode) ?? { v: 1, action: 'finish', fence: '' };

export const putDecision = (id: string, decision: DecisionRecord): Op => ({
  kind: 'put',
  key: keys.jobs.decision(id),
  value: codec.encode(decision),
});

/** Returns a job's decision with the revision of its key, or null while the job is undecided. */
export const readDecision = async (etcd: JobsEtcd, id: string, signal: AbortSignal) => {
  const kv = await confirmedRead(etcd, () => etcd.get(keys.jobs.decision(id), { signal }));
  return kv && { decision: parseDecision(kv), modRevision: kv.modRevision };
};

/** Returns the decisions of at least these jobs, by job ID. Only unfinished jobs have one, so there are few. */
export const readDecisions = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { ids, revision }: { readonly ids: readonly string[]; readonly revision?: bigint | undefined },
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DecisionRecord>> => {
  const [first] = ids;
  if (first === undefined) return new Map();
  const prefix = ids.length === 1 ? keys.jobs.decision(first) : keys.jobs.decisions;
  const { kvs } = await etcd.range({ prefix, revision }, { signal });
  return new Map(kvs.map((kv) => [kv.key.slice(keys.jobs.decisions.length), parseDecision(kv)]));
};

type DecisionWrite = {
  readonly id: string;
  readonly worker: Registration;
  readonly decision: DecisionRecord;
  /** The revision of the decision that this one replaces. By default, the job must be undecided. */
  readonly replaces?: bigint | undefined;
  readonly txn?: Txn | undefined;
};

/**
 * Stores the decision of a running attempt, together with `txn`.
 *
 * @returns `conflict` if a comparison of `txn` failed, `ended` if the worker no longer runs the job, and the other
 *   decision if one came first.
 */
export const writeDecision = async (
  etcd: JobsEtcd,
  { id, worker, decision, replaces = 0n, txn }: DecisionWrite,
  signal: AbortSignal,
): Promise<'written' | 'conflict' | 'ended' | DecisionRecord> => {
  const key = keys.jobs.decision(id);
  // A write can arrive after its attempt has ended. The job is then at one of these keys, or runs again.
  const notRunningKeys = [
    keys.jobs.open(id),
    keys.jobs.waiting(id),
    ...['succeeded', 'failed', 'cancelled'].map((phase) => keys.jobs.finished(phase, id)),
  ];
  const result = await commit(
    { etcd },
    {
      compares: [
        { kind: 'mod-revision', key, equals: replaces },
        registered(worker),
        ...notRunningKeys.map(absent),
        ...(txn?.compares ?? []),
      ],
      then: [putDecision(id, decision), ...(txn?.then ?? [])],
      reads: [key, keys.jobs.worker(worker.id), ...notRunningKeys],
    },
    { signal },
  );
  if (result.ok) return 'written';
  const [found, registration, ...locations] = result.reads;
  if (found && found.modRevision !== replaces) return parseDecision(found);
  return registration && locations.every((kv) => kv === null) ? 'conflict' : 'ended';
};
