import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import {
  MAX_EARLIER,
  type RestoreAsker,
  type RestoreOperation,
  type RestorePhase,
  type RestoreRecord,
  RestoreRecordSchema,
} from '@quorate/core/restore/operation';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';

const MAX_STEPS = 200;

/** What this replica knows of the newest restore: on disk before anything follows from it. */
export type Journal = {
  readonly current: () => RestoreRecord | null;
  /** Puts the record of a new operation in the place of a finished one. */
  readonly begin: (operation: RestoreOperation) => Promise<void>;
  /** Throws CONFLICT when the present operation is another one by now. */
  readonly advance: (id: string, phase: RestorePhase, step: Step) => Promise<void>;
  /** etcd does not serve here what was put in place. */
  readonly fail: (id: string, reason: string) => Promise<void>;
  /** One more line of what happened, without another phase. */
  readonly note: (id: string, text: string) => Promise<void>;
  /** The end of it stands in the data that are served now. */
  readonly told: (id: string, part: Partial<Pick<RestoreRecord, 'counts'>>) => Promise<void>;
};

type Step = {
  readonly text: string;
  readonly reason?: string /** Who gave it up by hand. */;
  readonly endedBy?: RestoreAsker;
};

type JournalDeps = { readonly dataDir: string; readonly clock: Pick<Clock, 'now'>; readonly failpoint: Failpoint };

/** Throws DATA_DIR_CORRUPT when the file is there and cannot be understood: what it says decides which data are the right ones. */
export const openJournal = async ({ dataDir, clock, failpoint }: JournalDeps): Promise<Journal> => {
  const file = join(dataDir, 'restore.json');
  let record = await readRecord(file);
  let writing: Promise<void> = Promise.resolve();

  /** One after the other, each from what the one before wrote. */
  const write = (next: () => RestoreRecord): Promise<void> => {
    const done = writing.then(async () => {
      const value = next();
      await writeFileAtomic(file, `${JSON.stringify(value, null, 2)}\n`);
      record = value;
    });
    writing = done.catch(() => undefined);
    return done;
  };
  const own = (id: string): RestoreRecord => {
    if (record?.operation.id === id) return record;
    throw new AppError('CONFLICT', {
      message: `restore ${id} is not the current restore on this replica`,
      data: { id },
    });
  };
  const stepOf = (text: string) => ({ atMs: clock.now(), text });

  return {
    current: () => record,
    begin: async (operation) => {
      await write(() => ({
        v: 1,
        operation,
        phase: 'preparing',
        reason: null,
        steps: [stepOf('preparing')],
        isTold: false,
        endedBy: null,
        counts: null,
        failures: 0,
        earlier: [...(record?.earlier ?? []), ...(record === null ? [] : [record.operation.id])].slice(-MAX_EARLIER),
      }));
      failpoint('restore:preparing');
    },
    advance: async (id, phase, { text, reason, endedBy }) => {
      await write(() => {
        const before = own(id);
        const steps = [...before.steps, stepOf(text)].slice(-MAX_STEPS);
        return { ...before, phase, reason: reason ?? before.reason, endedBy: endedBy ?? before.endedBy, steps };
      });
      failpoint(`restore:${phase}`);
    },
    fail: async (id, reason) => {
      await write(() => {
        const before = own(id);
        const steps = [
          ...before.steps,
          stepOf(`etcd failed to start with the restored data on this replica: ${reason}`),
        ].slice(-MAX_STEPS);
        return { ...before, phase: 'failed', reason, failures: before.failures + 1, steps };
      });
      failpoint('restore:failed');
    },
    note: (id, text) =>
      write(() => {
        const before = own(id);
        return { ...before, steps: [...before.steps, stepOf(text)].slice(-MAX_STEPS) };
      }),
    told: (id, part) => write(() => ({ ...own(id), ...part, isTold: true })),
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
      hint: 'This file records whether the replica uses the restored data or the previous data. Restore the file from a backup, or delete it if "quorate restore status" on the other replicas shows no restore in progress.',
      cause,
      data: { file },
    });
  }
};
