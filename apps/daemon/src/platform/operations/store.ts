/** The records of long operations. The write that ends an operation moves its record from `open` to `ended`. */

import {
  isTaskOpen,
  OperationGroupSchema,
  TaskFailureSchema,
  TaskStateSchema,
  TaskSubjectSchema,
} from '@quorate/core/api/tasks';
import { StepsSchema } from '@quorate/core/steps/step-schema';
import type { Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keysForKind } from '../store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../store/records';
import { commit, type Txn } from '../store/txn';

// @stored etcd/operations/open etcd/operations/ended
export const OperationRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  kind: z.string(),
  group: OperationGroupSchema,
  /** A noun phrase, such as "maintenance of n1". */
  title: z.string(),
  subject: TaskSubjectSchema.nullable(),
  /** The generation of the cluster at the start. In any other generation, an open operation is interrupted. */
  generation: z.number().int(),
  state: TaskStateSchema,
  step: z.string(),
  /** The start of the step's timeout. A step moves it forward while it makes progress. */
  stepAtMs: z.number(),
  detail: z.string().nullable(),
  detailSteps: StepsSchema,
  notes: z.array(z.string()),
  /** Starts at 1, and increases when the operation is resumed after a failure. */
  attempt: z.number().int(),
  failure: TaskFailureSchema.nullable(),
  isCanceled: z.boolean(),
  /** True while an emergency shutdown keeps the operation from running. */
  isSuspended: z.boolean(),
  startedBy: z.string(),
  startedAtMs: z.number(),
  endedAtMs: z.number().nullable(),
  /** The state of this kind of operation, which its definition validates. */
  data: z.record(z.string(), z.unknown()),
});
export type OperationRecord = z.infer<typeof OperationRecordSchema>;
export type StoredOperation = Pick<Stored<OperationRecord>, 'value' | 'modRevision'>;

const OPEN = keysForKind('operations/open');
const ENDED = keysForKind('operations/ended');
const KEPT_PER_KIND = 10;

const newestFirst = (a: OperationRecord, b: OperationRecord): number => b.startedAtMs - a.startedAtMs;

/** Creates the store. Its functions throw the errors of etcd. Unreadable records are left out. */
export const createOperationStore = ({
  etcd,
  generation,
}: {
  readonly etcd: RecordsEtcd;
  readonly generation: number;
}) => {
  const open = createRecords(etcd, { schema: OperationRecordSchema, ...OPEN });
  const ended = createRecords(etcd, { schema: OperationRecordSchema, ...ENDED });
  const isRestored = ({ value }: StoredOperation): boolean => value.generation !== generation;

  /** `restored` has the open records of other generations, which must never act. */
  const readOpen = async (read: ReadOptions) => {
    const { records } = await open.list(read);
    return { current: records.filter((found) => !isRestored(found)), restored: records.filter(isRestored) };
  };
  /** Returns the transaction that writes a record, unless it has changed since `expected`. A new record expects 0. */
  const planWrite = (record: OperationRecord, expected: bigint): Txn => {
    const key = OPEN.getKey(record.id);
    const value = open.codec.encode(record);
    const then: Op[] = isTaskOpen(record)
      ? [{ kind: 'put', key, value }]
      : [
          { kind: 'put', key: ENDED.getKey(record.id), value },
          { kind: 'delete', key },
        ];
    return { compares: [{ kind: 'mod-revision', key, equals: expected }], then };
  };
  return {
    prefix: OPEN.prefix,
    readOpen,
    planWrite,
    listOpen: async (read: ReadOptions): Promise<OperationRecord[]> =>
      (await readOpen(read)).current.map(({ value }) => value),
    /** Lists all operations, newest first. */
    list: async (signal: AbortSignal): Promise<OperationRecord[]> => {
      // The open records are read first, so that an operation that ends in between is not missed.
      const { current, restored } = await readOpen({ signal });
      const all = [
        ...current.map(({ value }) => value),
        ...restored.map(({ value }): OperationRecord => ({ ...value, state: 'interrupted' })),
        ...(await ended.list({ signal })).records.map(({ value }) => value),
      ];
      return [...new Map(all.map((record) => [record.id, record])).values()].sort(newestFirst);
    },
    /** Returns the deletions that leave space for one more ended operation of a kind. */
    planCleanUp: (all: readonly OperationRecord[], kind: string): Op[] =>
      all
        .filter((record) => record.kind === kind && !isTaskOpen(record))
        .slice(KEPT_PER_KIND - 1)
        .map(({ id }) => ({ kind: 'delete', key: ENDED.getKey(id) })),
    /** Writes a record together with other transactions. Returns null after a conflict. */
    write: async (
      {
        record,
        expected,
        also,
      }: { readonly record: OperationRecord; readonly expected: bigint; readonly also: readonly Txn[] },
      signal: AbortSignal,
    ): Promise<StoredOperation | null> => {
      const parts = [planWrite(record, expected), ...also];
      const txn = { compares: parts.flatMap(({ compares }) => compares), then: parts.flatMap(({ then }) => then) };
      const result = await commit({ etcd }, txn, { signal });
      return result.ok ? { value: record, modRevision: result.revision } : null;
    },
  };
};
export type OperationStore = ReturnType<typeof createOperationStore>;
