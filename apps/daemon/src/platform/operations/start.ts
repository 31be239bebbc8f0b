/** Starts an operation, if the exclusion table allows it. See the invariants in DESIGN.md. */

import { isTaskOpen, type TaskSubject } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { type Contender, excludes } from '@quorate/core/tasks/exclusion';
import { formatTime } from '@quorate/core/text/format';
import type { Compare, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import type { RecordsEtcd } from '../store/records';
import { RETRY, retryOnConflict } from '../store/retry-on-conflict';
import type { MutationContext } from '../store/txn';
import { type AdvanceDeps, writeOperation } from './advance';
import { type Beginning, listUsualSteps, type OperationData, type OperationDefinition } from './definition';
import type { OperationRecord } from './store';
import { endOperation } from './transitions';

/** An open operation or a restore that is in the way of another one. */
export type Obstacle = Contender & Pick<OperationRecord, 'id' | 'kind' | 'title' | 'startedBy' | 'startedAtMs'>;

export type StartDeps = AdvanceDeps & {
  readonly etcd: RecordsEtcd;
  readonly generation: number;
  /** Returns the cluster restore that has been requested and has not ended. */
  readonly findRestore: (signal: AbortSignal) => Promise<Obstacle | null>;
};

export type StartRequest = {
  /** A retry of the same mutation returns the operation that the first attempt has started. */
  readonly mutation: MutationContext;
  /** Lets the table reject the request before it is prepared. It is also the default subject of the operation. */
  readonly subject?: TaskSubject;
  /** True if only `prepare` knows the subject. */
  readonly isSubjectPlanned?: boolean;
  /** Only another operation of the same kind is in the way of an emergency. */
  readonly isEmergency?: boolean;
  /** The ID of an open operation that ends as interrupted when the new one starts. */
  readonly replacesId?: string | undefined;
};

export const createObstacleError = ({ id, kind, group, title, startedBy, startedAtMs }: Obstacle): AppError =>
  new AppError('OPERATION_IN_PROGRESS', {
    message: `${startedBy} started the ${title} at ${formatTime(startedAtMs)}, and it has not ended`,
    hint: advice`Wait for it with ${step('wait-for-task', id)}, or cancel it with ${step('cancel-task', id)}.`,
    data: { id, kind, group },
  });

export const getOperationId = (kind: string, { idempotency }: MutationContext): string =>
  idempotency.seed(`operation ${kind}`).toString('hex', 0, 8);

/**
 * Creates the record of an operation. `prepare` validates the request. It runs again after a conflict, and does not run
 * for a retry of a request that has succeeded.
 *
 * @throws AppError `OPERATION_IN_PROGRESS`, and the errors of `prepare` and of etcd.
 */
export const startOperation = (
  deps: StartDeps,
  {
    definition,
    mutation,
    subject,
    isSubjectPlanned,
    isEmergency,
    replacesId,
  }: StartRequest & { readonly definition: OperationDefinition },
  prepare: (id: string) => Promise<Beginning<OperationData>>,
): Promise<OperationRecord> => {
  const { clock, etcd, generation, store } = deps;
  const { kind, group } = definition;
  const { actor, signal } = mutation;
  const id = getOperationId(kind, mutation);
  const readUnchanged = async (key: string): Promise<Compare> => {
    const kv = await confirmedRead(etcd, () => etcd.get(key, { signal }));
    return { kind: 'mod-revision', key, equals: kv?.modRevision ?? 0n };
  };
  return retryOnConflict({ signal }, async () => {
    const compares = await Promise.all([keys.lastOperationStart, keys.restored].map(readUnchanged));
    const all = await store.list(signal);
    const existing = all.find((record) => record.id === id);
    if (existing !== undefined) return existing;
    const restore = isEmergency ? null : await deps.findRestore(signal);
    const others = [
      ...all.filter((record) => isTaskOpen(record) && record.id !== replacesId),
      ...(restore ? [restore] : []),
    ];
    const requireFree = (contender: Contender): void => {
      const obstacle = others.find((other) => (isEmergency ? other.kind === kind : excludes(contender, other)));
      if (obstacle !== undefined) throw createObstacleError(obstacle);
    };
    if (!isSubjectPlanned) requireFree({ group, subject: subject ?? null });
    const beginning = await prepare(id);
    const nowMs = clock.now();
    const record: OperationRecord = {
      v: 1,
      id,
      kind,
      group,
      title: beginning.title,
      subject: beginning.subject ?? subject ?? null,
      generation,
      state: 'running',
      step: beginning.step ?? listUsualSteps(definition)[0] ?? '',
      stepAtMs: nowMs,
      detail: null,
      notes: [...(beginning.notes ?? [])],
      attempt: 1,
      failure: null,
      isCanceled: false,
      isSuspended: false,
      startedBy: actor.name,
      startedAtMs: nowMs,
      endedAtMs: null,
      data: beginning.data,
    };
    requireFree(record);
    const open = replacesId === undefined ? [] : (await store.readOpen({ signal })).current;
    const replaced = open.find(({ value }) => value.id === replacesId);
    const marker: Op = { kind: 'put', key: keys.lastOperationStart, value: Buffer.from(id) };
    const also = [
      { compares, then: [marker, ...store.planCleanUp(all, kind)] },
      replaced && store.planWrite(endOperation(replaced.value, nowMs, 'interrupted'), replaced.modRevision),
      beginning.also,
    ];
    return (await writeOperation(deps, { definition, before: null, record, also }, signal)) ? record : RETRY;
  });
};
