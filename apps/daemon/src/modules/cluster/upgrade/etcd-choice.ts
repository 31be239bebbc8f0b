/**
 * Which etcd this replica starts: the one of its configuration, unless an upgrade chose another. Owns `etcd-choice.json` in the data directory, and
 * `etcd-kept/` with a copy of what ran: a package that replaced the file must not take the way back with it.
 *
 * A new one is on trial until it has served. When it does not come up, the next start takes what ran before.
 */
import { chmod, copyFile, mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FailedProgramSchema } from '@quorate/core/cluster/programs';
import type { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** `kept`: a copy of what ran. It wins over a path in the configuration, a named one does not. */
const ChosenSchema = z.object({ file: z.string(), version: z.string(), from: z.enum(['named', 'kept']) });
export type ChosenEtcd = z.infer<typeof ChosenSchema>;

const EtcdChoiceSchema = z.object({
  v: z.literal(1),
  /** Null: the one of the configuration. */
  chosen: ChosenSchema.nullable(),
  /** Since a new one was chosen, until it has served: which, and what ran before it. */
  trial: z.object({ attempt: z.string(), version: z.string(), before: ChosenSchema.nullable() }).nullable(),
  failed: FailedProgramSchema.nullable(),
});
export type EtcdChoice = z.infer<typeof EtcdChoiceSchema>;

const NONE: EtcdChoice = { v: 1, chosen: null, trial: null, failed: null };

/** A file that cannot be understood chooses nothing: the configuration holds. */
export const readEtcdChoice = async (dataDir: string): Promise<EtcdChoice> => {
  const text = await readFileIfExists(fileOf(dataDir));
  if (text === null) return NONE;
  try {
    return EtcdChoiceSchema.parse(JSON.parse(text));
  } catch {
    return NONE;
  }
};

export const writeEtcdChoice = (dataDir: string, choice: Omit<EtcdChoice, 'v'>): Promise<void> =>
  writeFileAtomic(fileOf(dataDir), `${JSON.stringify({ v: 1, ...choice }, null, 2)}\n`, { mode: 0o600 });

/** What a start takes: a name on PATH, or a path. `configured`: `etcd.binary`, where a path wins over what was named for an upgrade. */
export const etcdToStart = ({ chosen }: EtcdChoice, configured: string): string => {
  if (chosen === null || (chosen.from === 'named' && configured.includes('/'))) return configured;
  return chosen.file;
};

/** The new one has served: there is nothing to go back to by itself any more. */
export const endTrial = async (dataDir: string): Promise<void> => {
  const choice = await readEtcdChoice(dataDir);
  if (choice.trial !== null) await writeEtcdChoice(dataDir, { ...choice, trial: null, failed: null });
};

/** After a run that failed. True: a new etcd was on trial, and the next start takes what ran before. */
export const takeBackTrial = async (dataDir: string, error: Pick<AppError, 'message'>): Promise<boolean> => {
  const { trial } = await readEtcdChoice(dataDir);
  if (trial === null) return false;
  const { attempt, version, before } = trial;
  await writeEtcdChoice(dataDir, { chosen: before, trial: null, failed: { attempt, version, why: error.message } });
  return true;
};

/** Copies the executable of a process that runs, also when its file was replaced since. */
export const keepExecutable = async (
  dataDir: string,
  { pid, version }: { readonly pid: number; readonly version: string },
): Promise<ChosenEtcd> => {
  const directory = keptDir(dataDir);
  const file = join(directory, `etcd-${version}`);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await copyFile(`/proc/${pid}/exe`, `${file}.new`);
  await chmod(`${file}.new`, 0o700);
  await rename(`${file}.new`, file);
  return { file, version, from: 'kept' };
};

/** No upgrade is under way: copies that nobody starts go. */
export const dropKept = async (dataDir: string): Promise<void> => {
  if ((await readEtcdChoice(dataDir)).chosen?.from !== 'kept')
    await rm(keptDir(dataDir), { recursive: true, force: true });
};

const fileOf = (dataDir: string): string => join(dataDir, 'etcd-choice.json');
/** Copies of executables that ran. */
export const keptDir = (dataDir: string): string => join(dataDir, 'etcd-kept');
