/**
 * The journal of the latest quorum recovery on this host, stored in `<data_dir>/recovery/requests.json`. It
 * records who requested the operation (through the running daemon, or offline as root), its parameters and its
 * progress. While the outcome is `open`, every startup of this replica resumes the operation. The state of the data
 * directories is tracked only in `recovery/state.json`.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import * as z from 'zod';
import { recoveryDirPath } from './recovery-state';

const MAX_STEPS = 100;

/** The requester, with the fields that the audit log needs. */
const RecoveryRequesterSchema = z.object({
  kind: z.enum(['session', 'api-token', 'admin-socket']),
  name: z.string(),
  id: z.string().nullable(),
  role: z.string().nullable(),
  from: z.string(),
  requestId: z.string(),
});
export type RecoveryRequester = z.output<typeof RecoveryRequesterSchema>;

/** The requester of a `quorated recover` command, which root runs while the replica is stopped. */
export const OFFLINE_REQUESTER: RecoveryRequester = {
  kind: 'admin-socket',
  name: 'root',
  id: null,
  role: 'admin',
  from: 'this host',
  requestId: '',
};

// @stored data/recovery/requests.json
export const RecoveryRequestSchema = z.object({
  v: z.literal(1),
  by: RecoveryRequesterSchema,
  requestedAtMs: z.number(),
  /** The parameters of the recovery. */
  parameters: z.object({
    memberName: z.string(),
    peerUrl: z.string(),
    clusterToken: z.string(),
    fromGeneration: z.number().int().positive(),
    toGeneration: z.number().int().positive(),
    losses: z.array(z.string()),
  }),
  /** `open` means in progress. `failed` means that the operation was aborted and the host is unchanged. */
  outcome: z.enum(['open', 'done', 'failed']),
  problem: z.string().nullable(),
  /**
   * Whether the event and the audit entry have been written. They can be written only after the resulting cluster has
   * started.
   */
  isReported: z.boolean(),
  /**
   * Whether the cluster has had other voters since the operation finished. If so, a later loss of quorum is a new
   * incident.
   */
  isPast: z.boolean().default(false),
  steps: z.array(z.object({ atMs: z.number(), text: z.string() })),
});
/** A requested recovery, as it is stored in the journal. */
export type RecoveryRequest = z.output<typeof RecoveryRequestSchema>;

/** Reads and durably updates the latest recovery request. */
export type RecoveryJournal = {
  readonly current: () => RecoveryRequest | null;
  readonly begin: (params: Pick<RecoveryRequest, 'by' | 'parameters'>) => Promise<void>;
  /** Records an operation that has already completed. */
  readonly recordCompleted: (params: Pick<RecoveryRequest, 'by' | 'parameters'>) => Promise<void>;
  /** Appends a progress message. */
  readonly note: (text: string) => Promise<void>;
  readonly end: (outcome: 'done' | 'failed', problem: string | null) => Promise<void>;
  /** Sets `isReported`, after the event and the audit entry have been written. */
  readonly markRecorded: () => Promise<void>;
  /**
   * Sets `isPast`, because the cluster has other voters again. Does nothing if the operation is in progress or already
   * marked.
   */
  readonly markPast: () => Promise<void>;
};

type Deps = { readonly dataDir: string; readonly clock: Pick<Clock, 'now'>; readonly failpoint: Failpoint };

/**
 * Opens the recovery journal in the data directory.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the file exists but cannot be parsed. The file cannot be ignored, because it
 *   records whether the data must be switched.
 */
export const openRecoveryJournal = async ({ dataDir, clock, failpoint }: Deps): Promise<RecoveryJournal> => {
  const file = join(recoveryDirPath(dataDir), 'requests.json');
  let current = await readJournal(file);
  let lastWrite: Promise<void> = Promise.resolve();

  /**
   * Serializes writes, so that each update is computed from the result of the previous one. An update that returns null
   * writes nothing.
   */
  const write = (next: (before: RecoveryRequest | null) => RecoveryRequest | null): Promise<void> => {
    const done = lastWrite.then(async () => {
      const value = next(current);
      if (value === null) return;
      await mkdir(recoveryDirPath(dataDir), { recursive: true, mode: 0o700 });
      await writeFileAtomic(file, `${JSON.stringify(value, null, 2)}\n`);
      current = value;
    });
    lastWrite = done.catch(() => undefined);
    return done;
  };
  const createStep = (text: string) => ({ atMs: clock.now(), text });
  const createRecord = ({ by, parameters: params }: Pick<RecoveryRequest, 'by' | 'parameters'>) => {
    const steps = [createStep(`${by.name} requested recovery as a single-host cluster on this host`)];
    return {
      v: 1 as const,
      by,
      requestedAtMs: clock.now(),
      parameters: params,
      problem: null,
      isReported: false,
      isPast: false,
      steps,
    };
  };
  const update = (getChanges: (before: RecoveryRequest) => Partial<RecoveryRequest>) =>
    write((before) => before && { ...before, ...getChanges(before) });

  return {
    current: () => current,
    begin: async (request) => {
      await write(() => ({ ...createRecord(request), outcome: 'open' }));
      failpoint('recover:requested');
    },
    recordCompleted: (request) => write(() => ({ ...createRecord(request), outcome: 'done' })),
    note: (text) => update(({ steps }) => ({ steps: [...steps, createStep(text)].slice(-MAX_STEPS) })),
    end: async (outcome, problem) => {
      await update(({ steps }) => ({
        outcome,
        problem,
        steps: [...steps, createStep(outcome === 'done' ? 'done' : `aborted: ${problem ?? ''}`)].slice(-MAX_STEPS),
      }));
      failpoint('recover:ended');
    },
    markRecorded: () => update(() => ({ isReported: true })),
    markPast: () =>
      write((before) =>
        before === null || before.outcome === 'open' || before.isPast ? null : { ...before, isPast: true },
      ),
  };
};

const readJournal = async (file: string): Promise<RecoveryRequest | null> => {
  const text = await readFileIfExists(file);
  if (text === null) return null;
  try {
    const stored = JSON.parse(text);
    // Version 0.5.0 could undo a recovery. `requireSupportedData` rejects an undo that has not finished.
    return stored.kind === 'undo' ? null : RecoveryRequestSchema.parse(stored);
  } catch (cause) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot parse the recovery record ${file}`,
      hint: 'Run "quorated recover status". If the status is "done" or "aborted", you can delete this file.',
      cause,
      data: { file },
    });
  }
};
