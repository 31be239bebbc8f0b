/**
 * Decides which etcd binary this replica starts: the configured one, unless an upgrade has chosen another. The choice
 * is stored in `etcd-choice.json` in the data directory. `etcd-saved/` holds a copy of the previous binary, so that a
 * rollback is possible even after a package has replaced the file.
 *
 * A new binary is on trial until it has served requests. If it fails to start, the next start uses the previous binary.
 */
import { chmod, copyFile, mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FailedProgramSchema } from '@quorate/core/cluster/programs';
import type { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/**
 * `from` is `requested` for a path that a user specified for an upgrade, and `saved` for a copy of a binary that ran.
 * A saved copy overrides a path in the configuration, but a named binary does not.
 */
const ChosenSchema = z.object({ file: z.string(), version: z.string(), from: z.enum(['requested', 'saved']) });
export type ChosenEtcd = z.infer<typeof ChosenSchema>;

// @stored data/etcd-choice.json
export const EtcdChoiceSchema = z.object({
  v: z.literal(1),
  /** The binary to start, or null for the configured one. */
  chosen: ChosenSchema.nullable(),
  /** Set from the choice of a new binary until it has served. `before` is the choice to roll back to. */
  trial: z.object({ attempt: z.string(), version: z.string(), before: ChosenSchema.nullable() }).nullable(),
  failed: FailedProgramSchema.nullable(),
});
export type EtcdChoice = z.infer<typeof EtcdChoiceSchema>;

const NO_CHOICE: EtcdChoice = { v: 1, chosen: null, trial: null, failed: null };

/** Reads the choice. A missing or unparsable file means that the configured binary is used. */
export const readEtcdChoice = async (dataDir: string): Promise<EtcdChoice> => {
  const text = await readFileIfExists(choiceFilePath(dataDir));
  if (text === null) return NO_CHOICE;
  try {
    return EtcdChoiceSchema.parse(JSON.parse(text));
  } catch {
    return NO_CHOICE;
  }
};

/** Writes the choice atomically. */
export const writeEtcdChoice = (dataDir: string, choice: Omit<EtcdChoice, 'v'>): Promise<void> =>
  writeFileAtomic(choiceFilePath(dataDir), `${JSON.stringify({ v: 1, ...choice }, null, 2)}\n`, { mode: 0o600 });

/**
 * Returns the binary to start, as a path or as a name on the PATH. `configured` is the value of `etcd.binary`. If that
 * value is a path, it overrides a binary that was named for an upgrade.
 */
export const etcdToStart = ({ chosen }: EtcdChoice, configured: string): string => {
  if (chosen === null || (chosen.from === 'requested' && configured.includes('/'))) return configured;
  return chosen.file;
};

/** Ends the trial after the new binary has served, so that later failures cause no rollback. */
export const confirmEtcdTrial = async (dataDir: string): Promise<void> => {
  const choice = await readEtcdChoice(dataDir);
  if (choice.trial !== null) await writeEtcdChoice(dataDir, { ...choice, trial: null, failed: null });
};

/** Rolls back to the previous binary after a failed start. Returns false if no binary was on trial. */
export const rollBackEtcdTrial = async (dataDir: string, error: Pick<AppError, 'message'>): Promise<boolean> => {
  const { trial } = await readEtcdChoice(dataDir);
  if (trial === null) return false;
  const { attempt, version, before } = trial;
  await writeEtcdChoice(dataDir, { chosen: before, trial: null, failed: { attempt, version, reason: error.message } });
  return true;
};

/** Saves a copy of a running etcd's executable. This works even if the file has since been replaced. */
export const saveRunningExecutable = async (
  dataDir: string,
  { pid, version }: { readonly pid: number; readonly version: string },
): Promise<ChosenEtcd> => {
  const directory = savedBinariesDir(dataDir);
  const file = join(directory, `etcd-${version}`);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await copyFile(`/proc/${pid}/exe`, `${file}.new`);
  await chmod(`${file}.new`, 0o700);
  await rename(`${file}.new`, file);
  return { file, version, from: 'saved' };
};

/**
 * Deletes the saved binaries, unless one of them is the chosen binary. Call this only while no upgrade is in progress.
 */
export const removeSavedBinaries = async (dataDir: string): Promise<void> => {
  if ((await readEtcdChoice(dataDir)).chosen?.from !== 'saved')
    await rm(savedBinariesDir(dataDir), { recursive: true, force: true });
};

const choiceFilePath = (dataDir: string): string => join(dataDir, 'etcd-choice.json');
export const savedBinariesDir = (dataDir: string): string => join(dataDir, 'etcd-saved');
