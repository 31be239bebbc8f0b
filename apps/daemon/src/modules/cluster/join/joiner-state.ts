/**
 * Stores the state of a join on the joining host, so that the join can resume after a crash. The files are in
 * `<data_dir>/join`, separate from etcd's data. The host's private key is generated here and never leaves the host.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { JoinIdSchema } from '@quorate/core/cluster/join-saga';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { CommitResponseSchema } from '@quorate/core/join/wire';
import { readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';
import { generateKey } from '@quorate/pki/keys';
import * as z from 'zod';

/**
 * The phases of a join on the joining host:
 * - `requested`: the join was requested, and the host's data is unchanged.
 * - `admitted`: the cluster's response is saved, and the old data is still in place.
 * - `cleared`: the old data is set aside.
 * - `installed`: the new identity and certificates are in place.
 * - `started`: etcd has run as a learner, and its write-ahead log determines how the next start continues.
 * - `undoing`: a rollback is removing the installed files.
 * - `restoring`: a rollback is restoring the data that was set aside.
 */
const JoinerPhaseSchema = z.enum(['requested', 'admitted', 'cleared', 'installed', 'started', 'undoing', 'restoring']);

// @stored data/join/state.json
export const JoinerStateSchema = z.object({
  v: z.literal(1),
  joinId: JoinIdSchema,
  phase: JoinerPhaseSchema,
  name: MemberNameSchema,
  /** True if the operator asked to replace the data of this host (`quorated join`). */
  replaceLocalData: z.boolean(),
  /** The folder in `set-aside/` that receives the old data. The name is saved before the first file is moved. */
  setAside: z.string().nullable(),
  /** The cluster's response to the commit request, or null before the admission. */
  response: CommitResponseSchema.nullable(),
});
export type JoinerState = z.infer<typeof JoinerStateSchema>;

/** Returns the directory that holds the join state file and the join key. */
export const joinDir = (dataDir: string): string => join(dataDir, 'join');
const stateFile = (dataDir: string): string => join(joinDir(dataDir), 'state.json');
const keyFile = (dataDir: string): string => join(joinDir(dataDir), 'join.key');

/**
 * Reads the join state file. Returns null if no join is in progress.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the file cannot be parsed.
 */
export const readJoinerState = async (dataDir: string): Promise<JoinerState | null> => {
  const text = await readFileIfExists(stateFile(dataDir));
  if (text === null) return null;
  try {
    return JoinerStateSchema.parse(JSON.parse(text));
  } catch (error) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot read the join state file ${stateFile(dataDir)}`,
      cause: error,
      hint: `Remove ${joinDir(dataDir)} and run "quorated join" again.`,
    });
  }
};

/** Writes the join state file atomically and returns the state. */
export const writeJoinerState = async (dataDir: string, state: JoinerState): Promise<JoinerState> => {
  await mkdir(joinDir(dataDir), { recursive: true, mode: 0o700 });
  await writeFileAtomic(stateFile(dataDir), `${JSON.stringify(state, null, 2)}\n`);
  return state;
};

/** Returns the initial state of a join, with a new random join ID. */
export const newJoinerState = (name: string, replaceLocalData: boolean): JoinerState => ({
  v: 1,
  joinId: randomHex(16),
  phase: 'requested',
  name,
  replaceLocalData,
  setAside: null,
  response: null,
});

/** Removes the join state and the copy of the key. After a successful join, the key remains in the PKI directory. */
export const removeJoinerState = async (dataDir: string): Promise<void> => {
  await rm(joinDir(dataDir), { recursive: true, force: true });
  await syncDirectory(dataDir);
};

/** Returns the joining host's private key as PKCS#8 PEM. The first call of a join generates the key. */
export const loadJoinKey = async (dataDir: string): Promise<string> => {
  const existingKey = await readFileIfExists(keyFile(dataDir));
  if (existingKey !== null) return existingKey;
  const { keyPem } = await generateKey();
  await mkdir(joinDir(dataDir), { recursive: true, mode: 0o700 });
  await writeFileAtomic(keyFile(dataDir), keyPem);
  return keyPem;
};
