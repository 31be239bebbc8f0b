/** The progress of a quorum recovery on this host, stored in `<data_dir>/recovery/state.json`. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { RECOVERY_PHASES } from '@quorate/core/cluster-restore/recovery/phases';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

/** The revision and key count of the replayed copy, against which the rebuilt member was verified. */
const DataSummarySchema = z.object({ revision: z.string(), keys: z.string() });
export type DataSummary = z.output<typeof DataSummarySchema>;

// @stored data/recovery/state.json
export const RecoveryStateSchema = z.object({
  v: z.literal(1),
  phase: z.enum(RECOVERY_PHASES),
  startedAtMs: z.number(),
  memberName: z.string(),
  peerUrl: z.string(),
  fromGeneration: z.number().int().positive(),
  toGeneration: z.number().int().positive(),
  /** The possible data loss that the user accepted. */
  losses: z.array(z.string()),
  summary: DataSummarySchema.nullable(),
  /** The first revision of this host's latest recovery. */
  firstRevision: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** The folder in `set-aside/` that holds the data of the old generation. */
  folder: z.string().nullable(),
});
export type RecoveryState = z.output<typeof RecoveryStateSchema>;

/** Returns the directory that holds the state and the working files of a recovery. */
export const recoveryDirPath = (dataDir: string): string => join(dataDir, 'recovery');
export const workDirPath = (dataDir: string): string => join(recoveryDirPath(dataDir), 'work');
const stateFile = (dataDir: string): string => join(recoveryDirPath(dataDir), 'state.json');

/**
 * Reads the state file. Returns null if this host has never been recovered.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the file cannot be parsed.
 */
export const readRecoveryState = async (dataDir: string): Promise<RecoveryState | null> => {
  const file = stateFile(dataDir);
  const text = await readFileIfExists(file);
  if (text === null) return null;
  try {
    return RecoveryStateSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot parse the recovery state file ${file}`,
      cause,
      data: { file },
    });
  }
};

/** Writes the state file atomically and returns the state. */
export const writeRecoveryState = async (dataDir: string, state: RecoveryState): Promise<RecoveryState> => {
  await writeFileAtomic(stateFile(dataDir), `${JSON.stringify(state, null, 2)}\n`);
  return state;
};

/** Returns true if the data directories are partly moved. Only finishing the recovery then leads to consistent data. */
export const isPartlyMoved = ({ phase }: RecoveryState): boolean => phase === 'clearing' || phase === 'cleared';

/**
 * Aborts a recovery that has not moved any data, and deletes its copy, which is outdated once the replica serves again.
 * The caller must hold the data directory's lock.
 *
 * @throws AppError `RECOVERY_UNFINISHED` if the data is partly moved.
 */
export const discardUnfinishedRecovery = async (dataDir: string): Promise<void> => {
  const state = await readRecoveryState(dataDir);
  if (state === null || state.phase === 'done' || state.phase === 'undone') return;
  if (isPartlyMoved(state))
    throw new AppError('RECOVERY_UNFINISHED', {
      message: `the recovery of this host to generation ${state.toGeneration} has not finished (phase: ${state.phase})`,
      data: { phase: state.phase, toGeneration: state.toGeneration },
    });
  await writeRecoveryState(dataDir, { ...state, phase: 'undone', summary: null });
  await rm(workDirPath(dataDir), { recursive: true, force: true });
};
