/**
 * The cluster key on disk: 32 random bytes, the same on every voter. Secrets in etcd are sealed with it (`seal.ts`), so it is never stored
 * there: a stolen snapshot opens nothing, and a snapshot without this file loses those secrets.
 *
 * The file holds a line, `quorate-cluster-key-v1.<base64url of the key>.<key id>`: the id makes a damaged file known. After the key was replaced
 * more lines follow: keys that open what is older, and are used for nothing new.
 *
 * A running cluster without a key (it began with an older version) gets one under a pending name, until its row in etcd has decided which
 * voter's key it is to be: a crash in between never leaves a voter with a key that is nobody's.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { type ClusterKey, keyIdOf, openClusterKey } from './seal';

/** A key as it is kept: ready for use, and the lines that other voters are given. */
export type StoredClusterKey = { readonly key: ClusterKey; readonly text: string };

const PREFIX = 'quorate-cluster-key-v1';
const KEY_BYTES = 32;

/** A new key. */
export const createClusterKey = (): StoredClusterKey => {
  const bytes = randomBytes(KEY_BYTES);
  return { key: openClusterKey(bytes), text: `${PREFIX}.${bytes.toString('base64url')}.${keyIdOf(bytes)}` };
};

/** Reads the text form, the key in use first; white space around it is fine. `source` is told in the error. Throws CLUSTER_KEY_INVALID. */
export const parseClusterKey = (text: string, source: string): StoredClusterKey => {
  const lines = text.trim().split(/\s*\n\s*/);
  const keys = lines.map((line) => bytesIn(line));
  const [current, ...former] = keys.filter((bytes) => bytes !== null);
  if (current === undefined || keys.includes(null))
    throw new AppError('CLUSTER_KEY_INVALID', {
      message: `${source} does not contain a valid cluster key`,
      data: { source },
    });
  return {
    key: openClusterKey(
      current,
      former.map((bytes) => openClusterKey(bytes)),
    ),
    text: lines.join('\n'),
  };
};

/** The keys of a file one by one, the one in use first. */
export const separateKeys = ({ text }: Pick<StoredClusterKey, 'text'>): readonly StoredClusterKey[] =>
  text.split('\n').map((line) => parseClusterKey(line, 'the cluster key'));

/** The same keys and another one, which opens what it sealed and is used for nothing else yet. */
export const withKey = (stored: StoredClusterKey, added: StoredClusterKey): StoredClusterKey =>
  idsOf(stored).includes(added.key.keyId) ? stored : joinKeys([...separateKeys(stored), added]);

/** The same keys, the one with this id in use; null when it is not among them. */
export const withCurrent = (stored: StoredClusterKey, keyId: string): StoredClusterKey | null => {
  const all = separateKeys(stored);
  const current = all.find(({ key }) => key.keyId === keyId);
  return current === undefined ? null : joinKeys([current, ...all.filter((one) => one !== current)]);
};

/** Ids of all keys, the one in use first. */
export const idsOf = (stored: StoredClusterKey): readonly string[] => [
  stored.key.keyId,
  ...(stored.key.former ?? []).map(({ keyId }) => keyId),
];

const joinKeys = (all: readonly StoredClusterKey[]): StoredClusterKey =>
  parseClusterKey(all.map(({ text }) => text).join('\n'), 'the cluster keys');

/** Null: the line is no key, or a damaged one. */
const bytesIn = (line: string): Buffer | null => {
  const [prefix, encoded = '', keyId, ...rest] = line.split('.');
  const bytes = Buffer.from(encoded, 'base64url');
  const isWhole =
    prefix === PREFIX &&
    rest.length === 0 &&
    bytes.length === KEY_BYTES &&
    bytes.toString('base64url') === encoded &&
    keyIdOf(bytes) === keyId;
  return isWhole ? bytes : null;
};

/** The key in the file; null when there is none. Throws CLUSTER_KEY_INVALID naming the file. */
export const readClusterKey = async (file: string): Promise<StoredClusterKey | null> => {
  const text = await readFileIfExists(file);
  return text === null ? null : parseClusterKey(text, file);
};

/** The key in the file, or a new one: only where a new cluster begins. Throws CLUSTER_KEY_INVALID. */
export const loadOrCreateClusterKey = async (file: string): Promise<StoredClusterKey> => {
  const found = await readClusterKey(file);
  if (found !== null) return found;
  const created = createClusterKey();
  await saveClusterKey(file, created);
  return created;
};

/** Writes the file (0600), and ends what was pending. */
export const saveClusterKey = async (file: string, { text }: StoredClusterKey): Promise<void> => {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFileAtomic(file, `${text}\n`);
  await discardPendingKey(file);
};

/** The key that this host would like the cluster to take, kept until that is decided. A damaged one is made anew: it was never used. */
export const loadOrCreatePendingKey = async (file: string): Promise<StoredClusterKey> => {
  const kept = await readPendingKey(file);
  if (kept !== null) return kept;
  const created = createClusterKey();
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFileAtomic(pendingFile(file), `${created.text}\n`);
  return created;
};

/** The pending key; null when there is none that can be read. */
export const readPendingKey = async (file: string): Promise<StoredClusterKey | null> =>
  readClusterKey(pendingFile(file)).catch((error: unknown) => {
    if (error instanceof AppError && error.code === 'CLUSTER_KEY_INVALID') return null;
    throw error;
  });

/** The pending key is the cluster's: from now on it is this host's key. */
export const adoptPendingKey = async (file: string): Promise<void> => {
  await rename(pendingFile(file), file);
  await syncDirectory(dirname(file));
};

/** The cluster took another one. */
const discardPendingKey = (file: string): Promise<void> => removeFile(pendingFile(file));

const pendingFile = (file: string): string => `${file}.pending`;
