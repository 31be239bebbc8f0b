/**
 * The progress of a quorum recovery on this host, stored in `<data_dir>/recovery/state.json`. The replica starts only
 * in the phases `done` and `undone`.
 */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { RECOVERY_PHASES } from '@quorate/core/recovery/phases';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** The revision and key count of the replayed copy, against which the rebuilt member was verified. */
const DataSummarySchema = z.object({ revision: z.string(), keys: z.string() });
export type DataSummary = z.output<typeof DataSummarySchema>;

/** A recovery that was undone. Its data in the set-aside `folder` has revocations that the active data lacks. */
const UnreviewedUndoSchema = z.object({
  startedAtMs: z.number(),
  folder: z.string(),
  /** The last revision that the old and the recovered data had in common, and the first of the recovered data. */
  replayedRevision: z.string().optional(),
  firstRevision: z.string().optional(),
});
export type UnreviewedUndo = z.output<typeof UnreviewedUndoSchema>;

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
  /**
   * The first revision of this host's latest recovery. It is kept after an undo, because clients may have seen those
   * revisions.
   */
  firstRevision: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** Set from an undo until its review is stored. The next recovery inherits it. */
  unreviewedUndo: UnreviewedUndoSchema.optional(),
  /** The folder in `set-aside/` that holds the data of the old generation. */
  folder: z.string().nullable(),
  /** The folder in `set-aside/` to which an undo moved the data of the new generation. */
  undoneFolder: z.string().nullable(),
});
export type RecoveryState = z.output<typeof RecoveryStateSchema>;

/** Returns the directory that holds the state and the working files of a recovery. */
export const recoveryDirPath = (dataDir: string): string => join(dataDir, 'recovery');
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

/** Returns the undo that must be reviewed in the data of `generation`, or null if there is none. */
export const findUnreviewedUndo = (state: RecoveryState | null, generation: number): UnreviewedUndo | null => {
  const activeGeneration = state?.phase === 'undone' ? state.fromGeneration : state?.toGeneration;
  return activeGeneration === generation ? (state?.unreviewedUndo ?? null) : null;
};

/** Writes the state file atomically and returns the state. */
export const writeRecoveryState = async (dataDir: string, state: RecoveryState): Promise<RecoveryState> => {
  await writeFileAtomic(stateFile(dataDir), `${JSON.stringify(state, null, 2)}\n`);
  return state;
};

/**
 * Keeps a replica with partly moved data from starting.
 *
 * @throws AppError `RECOVERY_UNFINISHED` if a recovery or an undo has not finished.
 */
export const assertNoUnfinishedRecovery = async (dataDir: string): Promise<void> => {
  const state = await readRecoveryState(dataDir);
  if (state === null || state.phase === 'done' || state.phase === 'undone') return;
  const isUndo = state.phase === 'undoing' || state.phase === 'returning';
  throw new AppError('RECOVERY_UNFINISHED', {
    message: `${isUndo ? 'undoing the recovery' : 'the recovery'} of this host to generation ${state.toGeneration} has not finished (phase: ${state.phase})`,
    ...(isUndo ? { hint: 'Run "quorated recover undo" again to finish undoing the recovery.' } : {}),
    data: { phase: state.phase, toGeneration: state.toGeneration },
  });
};
