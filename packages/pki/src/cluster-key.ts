/**
 * Stores the cluster key on disk. The key is 32 random bytes and is the same on every voter. It encrypts the secrets in
 * etcd (`secret-cipher.ts`) and is therefore never stored in etcd: a stolen snapshot reveals none of those secrets, and
 * they cannot be restored from a snapshot without this file.
 *
 * The file contains the line `quorate-cluster-key-v1.<base64url of the key>.<key ID>`. The ID also detects corruption.
 * After a key rotation, further lines hold former keys, which are used only to decrypt older data.
 *
 * If the cluster has no key yet, a voter without a key file first stores a new key under a pending name,
 * until a record in etcd decides which voter's key the cluster uses. A crash in between therefore never leaves a voter
 * with a key that the cluster did not choose.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { type ClusterKey, clusterKeyFromBytes, computeKeyId } from './secret-cipher';

/** A cluster key that is ready for use, and the text of its file, which is also what other voters receive. */
export type StoredClusterKey = { readonly key: ClusterKey; readonly text: string };

const PREFIX = 'quorate-cluster-key-v1';
const KEY_BYTES = 32;

/** Generates a random cluster key. */
export const createClusterKey = (): StoredClusterKey => {
  const bytes = randomBytes(KEY_BYTES);
  return { key: clusterKeyFromBytes(bytes), text: `${PREFIX}.${bytes.toString('base64url')}.${computeKeyId(bytes)}` };
};

/**
 * Parses the text of a key file. The first line is the current key. Surrounding whitespace is ignored.
 *
 * @param source - Names the origin of the text in the error.
 * @throws AppError `CLUSTER_KEY_INVALID` if any line is not a valid key.
 */
export const parseClusterKey = (text: string, source: string): StoredClusterKey => {
  const lines = text.trim().split(/\s*\n\s*/);
  const keys = lines.map((line) => parseKeyLine(line));
  const [current, ...former] = keys.filter((bytes) => bytes !== null);
  if (current === undefined || keys.includes(null))
    throw new AppError('CLUSTER_KEY_INVALID', {
      message: `${source} does not contain a valid cluster key`,
      data: { source },
    });
  return {
    key: clusterKeyFromBytes(
      current,
      former.map((bytes) => clusterKeyFromBytes(bytes)),
    ),
    text: lines.join('\n'),
  };
};

/** Splits the text of a key file into individual keys, the current key first. */
export const splitKeys = ({ text }: Pick<StoredClusterKey, 'text'>): readonly StoredClusterKey[] =>
  text.split('\n').map((line) => parseClusterKey(line, 'the cluster key'));

/** Adds a key that is used only for decryption until `withCurrentKey` selects it. A key is never added twice. */
export const withAddedKey = (stored: StoredClusterKey, added: StoredClusterKey): StoredClusterKey =>
  listKeyIds(stored).includes(added.key.keyId) ? stored : joinKeys([...splitKeys(stored), added]);

/** Makes the key with this ID the current key. Returns null if there is no such key. */
export const withCurrentKey = (stored: StoredClusterKey, keyId: string): StoredClusterKey | null => {
  const all = splitKeys(stored);
  const current = all.find(({ key }) => key.keyId === keyId);
  return current === undefined ? null : joinKeys([current, ...all.filter((other) => other !== current)]);
};

/** Returns the IDs of all keys, the current key first. */
export const listKeyIds = (stored: StoredClusterKey): readonly string[] => [
  stored.key.keyId,
  ...(stored.key.former ?? []).map(({ keyId }) => keyId),
];

const joinKeys = (all: readonly StoredClusterKey[]): StoredClusterKey =>
  parseClusterKey(all.map(({ text }) => text).join('\n'), 'the cluster keys');

/** Returns the key bytes of one line, or null if the line is malformed or corrupt. */
const parseKeyLine = (line: string): Buffer | null => {
  const [prefix, encoded = '', keyId, ...rest] = line.split('.');
  const bytes = Buffer.from(encoded, 'base64url');
  const isValid =
    prefix === PREFIX &&
    rest.length === 0 &&
    bytes.length === KEY_BYTES &&
    bytes.toString('base64url') === encoded &&
    computeKeyId(bytes) === keyId;
  return isValid ? bytes : null;
};

/**
 * Reads the key file. Returns null if it does not exist.
 *
 * @throws AppError `CLUSTER_KEY_INVALID` if the file is corrupt.
 */
export const readClusterKey = async (file: string): Promise<StoredClusterKey | null> => {
  const text = await readFileIfExists(file);
  return text === null ? null : parseClusterKey(text, file);
};

/**
 * Reads the key file, or creates a key if there is none. Call this only when creating a new cluster.
 *
 * @throws AppError `CLUSTER_KEY_INVALID` if the file is corrupt.
 */
export const loadOrCreateClusterKey = async (file: string): Promise<StoredClusterKey> => {
  const existing = await readClusterKey(file);
  if (existing !== null) return existing;
  const created = createClusterKey();
  await saveClusterKey(file, created);
  return created;
};

/** Writes the key file with mode 0600 and removes any pending key. */
export const saveClusterKey = async (file: string, { text }: StoredClusterKey): Promise<void> => {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFileAtomic(file, `${text}\n`);
  await discardPendingKey(file);
};

/**
 * Returns the key that this host proposes to the cluster, and creates it if necessary. A corrupt pending key is
 * replaced, which is safe because it has never been used.
 */
export const loadOrCreatePendingKey = async (file: string): Promise<StoredClusterKey> => {
  const existing = await readPendingKey(file);
  if (existing !== null) return existing;
  const created = createClusterKey();
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFileAtomic(pendingFile(file), `${created.text}\n`);
  return created;
};

/** Reads the pending key. Returns null if it is missing or corrupt. */
export const readPendingKey = async (file: string): Promise<StoredClusterKey | null> =>
  readClusterKey(pendingFile(file)).catch((error: unknown) => {
    if (error instanceof AppError && error.code === 'CLUSTER_KEY_INVALID') return null;
    throw error;
  });

/** Makes the pending key this host's cluster key, after the cluster has chosen it. */
export const adoptPendingKey = async (file: string): Promise<void> => {
  await rename(pendingFile(file), file);
  await syncDirectory(dirname(file));
};

const discardPendingKey = (file: string): Promise<void> => removeFile(pendingFile(file));

const pendingFile = (file: string): string => `${file}.pending`;
