/** How far a recovery of this host is: `<data_dir>/recovery/state.json`. In any phase but `done` and `undone` the replica does not start. */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { RECOVERY_PHASES } from '@quorate/core/recovery/phases';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** What etcd served from the replayed copy, and again from the data that were made of it. */
const ProofSchema = z.object({ revision: z.string(), keys: z.string() });
export type Proof = z.output<typeof ProofSchema>;

const RecoveryStateSchema = z.object({
  v: z.literal(1),
  phase: z.enum(RECOVERY_PHASES),
  startedAtMs: z.number(),
  memberName: z.string(),
  peerUrl: z.string(),
  fromGeneration: z.number().int().positive(),
  toGeneration: z.number().int().positive(),
  /** What may have been lost, as it was confirmed. */
  losses: z.array(z.string()),
  proof: ProofSchema.nullable(),
  /** Where the revisions began that the newest recovery of this host made. It outlasts an undo: they were given out. */
  firstRevision: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** Folder below set-aside/ that holds the data of the old generation. */
  folder: z.string().nullable(),
  /** The same for what an undo set aside. */
  undoneFolder: z.string().nullable(),
});
export type RecoveryState = z.output<typeof RecoveryStateSchema>;

export const recoveryDirOf = (dataDir: string): string => join(dataDir, 'recovery');
const stateFile = (dataDir: string): string => join(recoveryDirOf(dataDir), 'state.json');

/** Null: there was no recovery here. Throws DATA_DIR_CORRUPT. */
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

export const writeRecoveryState = async (dataDir: string, state: RecoveryState): Promise<RecoveryState> => {
  await writeFileAtomic(stateFile(dataDir), `${JSON.stringify(state, null, 2)}\n`);
  return state;
};

/** A replica whose data are half moved must not start. Throws RECOVERY_UNFINISHED. */
export const refuseUnfinishedRecovery = async (dataDir: string): Promise<void> => {
  const state = await readRecoveryState(dataDir);
  if (state === null || state.phase === 'done' || state.phase === 'undone') return;
  const isUndo = state.phase === 'undoing' || state.phase === 'returning';
  throw new AppError('RECOVERY_UNFINISHED', {
    message: `${isUndo ? 'undoing the recovery' : 'the recovery'} of this host to generation ${state.toGeneration} has not finished (phase: ${state.phase})`,
    ...(isUndo ? { hint: 'Run "quorated recover undo" again to finish undoing the recovery.' } : {}),
    data: { phase: state.phase, toGeneration: state.toGeneration },
  });
};
