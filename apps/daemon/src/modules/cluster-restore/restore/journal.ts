import { join } from 'node:path';
import {
  MAX_EARLIER_OPERATIONS,
  type RestoreOperation,
  type RestorePhase,
  type RestoreRecord,
  RestoreRecordSchema,
  type RestoreRequester,
} from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';

const MAX_STEPS = 200;

/**
 * This replica's durable state of the latest cluster restore, stored in `restore.json`. Every change is on disk before
 * the replica acts on it.
 */
export type Journal = {
  readonly current: () => RestoreRecord | null;
  /** Starts the record of a new operation, which replaces the record of a finished one. */
  readonly begin: (operation: RestoreOperation) => Promise<void>;
  /**
   * Sets the phase and appends a step.
   * @throws AppError `CONFLICT` if `id` is no longer the current operation.
   */
  readonly advance: (id: string, phase: RestorePhase, step: Step) => Promise<void>;
  /** Records that etcd failed to start with the restored data on this replica. */
  readonly fail: (id: string, reason: string) => Promise<void>;
  /** Appends a progress message without changing the phase. */
  readonly note: (id: string, text: string) => Promise<void>;
  /**
   * Sets the `isReported` field, which means that the outcome has been recorded in the etcd data that is now being
   * served.
   */
  readonly markRecorded: (id: string, fields: Partial<Pick<RestoreRecord, 'awaitsReview' | 'counts'>>) => Promise<void>;
};

type Step = {
  readonly text: string;
  readonly reason?: string;
  /** The user who aborted the restore manually. */
  readonly endedBy?: RestoreRequester;
};

type JournalDeps = { readonly dataDir: string; readonly clock: Pick<Clock, 'now'>; readonly failpoint: Failpoint };

/**
 * Opens the restore journal in the data directory.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the file exists but cannot be parsed. The file cannot be ignored, because it
 *   determines which data the replica must use.
 */
export const openJournal = async ({ dataDir, clock, failpoint }: JournalDeps): Promise<Journal> => {
  const file = join(dataDir, 'restore.json');
  let record = await readRecord(file);
  let lastWrite: Promise<void> = Promise.resolve();

  /** Serializes writes, so that each update is computed from the result of the previous one. */
  const write = (next: () => RestoreRecord): Promise<void> => {
    const done = lastWrite.then(async () => {
      const value = next();
      await writeFileAtomic(file, `${JSON.stringify(value, null, 2)}\n`);
      record = value;
    });
    lastWrite = done.catch(() => undefined);
    return done;
  };
  const requireCurrent = (id: string): RestoreRecord => {
    if (record?.operation.id === id) return record;
    throw new AppError('CONFLICT', {
      message: `restore ${id} is not the current restore on this replica`,
      data: { id },
    });
  };
  const createStep = (text: string) => ({ atMs: clock.now(), text });

  return {
    current: () => record,
    begin: async (operation) => {
      await write(() => ({
        v: 1,
        operation,
        phase: 'preparing',
        reason: null,
        steps: [createStep('preparing')],
        isReported: false,
        endedBy: null,
        counts: null,
        failures: 0,
        earlier: [...(record?.earlier ?? []), ...(record === null ? [] : [record.operation.id])].slice(
          -MAX_EARLIER_OPERATIONS,
        ),
      }));
      failpoint('restore:preparing');
    },
    advance: async (id, phase, { text, reason, endedBy }) => {
      await write(() => {
        const before = requireCurrent(id);
        const steps = [...before.steps, createStep(text)].slice(-MAX_STEPS);
        return { ...before, phase, reason: reason ?? before.reason, endedBy: endedBy ?? before.endedBy, steps };
      });
      failpoint(`restore:${phase}`);
    },
    fail: async (id, reason) => {
      await write(() => {
        const before = requireCurrent(id);
        const steps = [
          ...before.steps,
          createStep(`etcd failed to start with the restored data on this replica: ${reason}`),
        ].slice(-MAX_STEPS);
        return { ...before, phase: 'failed', reason, failures: before.failures + 1, steps };
      });
      failpoint('restore:failed');
    },
    note: (id, text) =>
      write(() => {
        const before = requireCurrent(id);
        return { ...before, steps: [...before.steps, createStep(text)].slice(-MAX_STEPS) };
      }),
    markRecorded: (id, fields) => write(() => ({ ...requireCurrent(id), ...fields, isReported: true })),
  };
};

const readRecord = async (file: string): Promise<RestoreRecord | null> => {
  const text = await readFileIfExists(file);
  if (text === null) return null;
  try {
    return RestoreRecordSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot parse the restore record ${file}`,
      hint: advice`This file records whether the replica uses the restored data or the previous data. Restore the file from a backup, or delete it if ${step('show-cluster-restore')} on the other replicas shows no restore in progress.`,
      cause,
      data: { file },
    });
  }
};
