/** Creates and opens repositories of format version 2, and reads and writes their encrypted JSON files. */
import { hkdfSync, randomBytes, scrypt } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import { type Backend, CONFIG_FILE, type FileHandle, listIds, toRelativePath } from './backend';
import { createCompressor, decompress } from './compression';
import { computeId, decrypt, encrypt, KEY_BYTES, type Key, toKey } from './crypto';
import type { IndexCache } from './index-cache';

export type RepositoryOptions = {
  readonly backend: Backend;
  /** Must be random, with 256 bits of entropy, because the key derivation does not slow down guessing. */
  readonly password: string;
  readonly clock: Clock;
  /** Cancels every operation on the open repository. */
  readonly signal: AbortSignal;
  /** Without a cache, every backup and every reader loads the whole index from the backend. */
  readonly indexCache?: IndexCache | undefined;
};
export type Repository = RepositoryOptions & { readonly key: Key };

const Base64Schema = z.string().transform((text) => Buffer.from(text, 'base64'));
const KeyFileSchema = z.object({
  N: z.number(),
  r: z.number(),
  p: z.number().max(64),
  salt: Base64Schema,
  data: Base64Schema,
});
const MasterKeySchema = z.object({ encrypt: Base64Schema, mac: z.object({ k: Base64Schema, r: Base64Schema }) });
const ConfigSchema = z.object({ version: z.number() });

const FORMAT_VERSION = 2;
const SCRYPT_PARAMETERS = { N: 1_024, r: 8, p: 1 };
const SCRYPT_MAX_BYTES = 128 * 2 ** 20;
/** restic also tries only this many key files. */
const MAX_KEY_FILES = 20;
/** The format requires an irreducible polynomial of degree 53. Only `restic backup` uses it. */
const CHUNKER_POLYNOMIAL = '3da3358b4dc173';
/** The first byte of a compressed JSON file. */
const COMPRESSED_MARKER = 2;

/**
 * Opens an existing repository.
 *
 * @throws AppError `REPOSITORY_MISSING`, `REPOSITORY_PASSWORD_INVALID`, `REPOSITORY_CORRUPT`, or `REPOSITORY_UNUSABLE`
 *   for another format version.
 */
export const openRepository = async (options: RepositoryOptions): Promise<Repository> => {
  const { backend, signal } = options;
  await requireRepository(backend, signal);
  for (const name of (await listIds(backend, 'keys', signal)).slice(0, MAX_KEY_FILES)) {
    const key = await openKeyFile(options, name);
    if (key === null) continue;
    const repository = { ...options, key };
    const config = await loadJson(repository, CONFIG_FILE, ConfigSchema);
    if (config?.version === FORMAT_VERSION) return repository;
    throw new AppError('REPOSITORY_UNUSABLE', {
      message: `the backup repository ${backend.location} has the unsupported format version ${config?.version}`,
      hint: 'Choose another destination. Quorate writes only version 2 of the restic format.',
    });
  }
  throw wrongPasswordError(backend);
};

/** Throws `REPOSITORY_MISSING` unless the backend contains a repository. */
export const requireRepository = async (backend: Backend, signal: AbortSignal): Promise<void> => {
  if ((await backend.load(CONFIG_FILE, signal)) !== null) return;
  throw new AppError('REPOSITORY_MISSING', { message: `the backup repository ${backend.location} does not exist` });
};

/**
 * Creates a repository unless one exists.
 *
 * Not every object store can create a file only if it is absent. The master key is therefore derived from the password,
 * so that nodes that initialize a repository concurrently write equivalent files.
 *
 * @param keySalt - A random value that is not stored in the repository. With it, a password that has been replaced does
 *   not reveal the master key.
 * @returns True if the repository did not exist.
 * @throws AppError `REPOSITORY_PASSWORD_INVALID` if the location already has a key file for another master key.
 */
export const initRepository = async (options: RepositoryOptions, keySalt = ''): Promise<boolean> => {
  const { backend, password, signal } = options;
  if ((await backend.load(CONFIG_FILE, signal)) !== null) return false;
  const derive = (purpose: string) => Buffer.from(hkdfSync('sha256', password, keySalt, purpose, KEY_BYTES));
  const key = toKey(derive('quorate restic master key'));
  const keyFile = await saveKeyFile(options, key);
  for (const name of await listIds(backend, 'keys', signal)) {
    if ((await openKeyFile(options, name))?.encrypt.equals(key.encrypt)) continue;
    await backend.remove(keyFile, signal);
    throw wrongPasswordError(backend);
  }
  // The ID only names restic's local cache, so it does not matter which node's ID is kept.
  const id = randomBytes(32).toString('hex');
  const config = { version: FORMAT_VERSION, id, chunker_polynomial: CHUNKER_POLYNOMIAL };
  await backend.save(CONFIG_FILE, Buffer.concat(await encrypt(key, toJson(config))), signal);
  return true;
};

/** Encodes a lock, an index or a snapshot. The file's name must be the ID of the result. */
export const encodeJson = async (key: Key, value: object): Promise<Buffer> => {
  const json = toJson(value);
  const { compress, close } = createCompressor();
  const compressed = await compress(json).finally(close);
  const plaintext = compressed === null ? json : Buffer.concat([Buffer.of(COMPRESSED_MARKER), ...compressed]);
  return Buffer.concat(await encrypt(key, plaintext));
};

/** Reads an encrypted JSON file. Returns null if the file does not exist. Throws `REPOSITORY_CORRUPT`. */
export const loadJson = async <T>(repository: Repository, file: FileHandle, schema: z.ZodType<T>): Promise<T | null> =>
  loadDecoded(repository, file, (json) => parseJson(json, schema));

/** Like `loadJson`, but `decode` receives the JSON text, and returns null if that is invalid. */
export const loadDecoded = async <T>(
  { backend, key, signal }: Repository,
  file: FileHandle,
  decode: (json: Buffer) => T | null,
): Promise<T | null> => {
  const content = await backend.load(file, signal);
  if (content === null) return null;
  const matchesName = file.type === 'config' || computeId(content) === file.name;
  const plaintext = matchesName ? await decrypt(key, content) : null;
  const isCompressed = plaintext?.[0] === COMPRESSED_MARKER;
  const json = isCompressed ? await decompress(plaintext.subarray(1)).catch(() => null) : plaintext;
  const value = json === null ? null : decode(json);
  if (value !== null) return value;
  throw new AppError('REPOSITORY_CORRUPT', {
    message: `the file ${toRelativePath(file)} of the backup repository ${backend.location} is corrupt`,
  });
};

/** Returns null if the content is missing, is not JSON, or does not match the schema. */
export const parseJson = <T>(content: Buffer | null, schema: z.ZodType<T>): T | null =>
  schema.safeParse(tryParseJson(content?.toString())).data ?? null;

const toJson = (value: object): Buffer => Buffer.from(JSON.stringify(value));

const deriveUserKey = (password: string, { salt, N, r, p }: typeof SCRYPT_PARAMETERS & { salt: Buffer }) =>
  new Promise<Key>((resolve, reject) => {
    scrypt(password, salt, KEY_BYTES, { N, r, p, maxmem: SCRYPT_MAX_BYTES }, (error, bytes) =>
      error === null ? resolve(toKey(bytes)) : reject(error),
    );
  });

/** Stores the master key in a new key file, encrypted with the password. */
export const saveKeyFile = async (options: RepositoryOptions, key: Key): Promise<FileHandle> => {
  const { backend, password, clock, signal } = options;
  const salt = randomBytes(64);
  const userKey = await deriveUserKey(password, { ...SCRYPT_PARAMETERS, salt });
  const mac = { k: key.k.toString('base64'), r: key.r.toString('base64') };
  const data = await encrypt(userKey, toJson({ mac, encrypt: key.encrypt.toString('base64') }));
  const content = toJson({
    created: new Date(clock.now()).toISOString(),
    username: 'quorate',
    kdf: 'scrypt',
    ...SCRYPT_PARAMETERS,
    salt: salt.toString('base64'),
    data: Buffer.concat(data).toString('base64'),
  });
  const file = { type: 'keys', name: computeId(content) } as const;
  await backend.save(file, content, signal);
  return file;
};

/** Returns the master key, or null if the key file is invalid or has another password. */
export const openKeyFile = async (options: RepositoryOptions, name: string): Promise<Key | null> => {
  const { backend, password, signal } = options;
  const file = parseJson(await backend.load({ type: 'keys', name }, signal), KeyFileSchema);
  if (file === null) return null;
  const userKey = await deriveUserKey(password, file).catch(() => null);
  const masterKey = userKey === null ? null : parseJson(await decrypt(userKey, file.data), MasterKeySchema);
  return masterKey === null ? null : { encrypt: masterKey.encrypt, ...masterKey.mac };
};

/** Builds the error `REPOSITORY_PASSWORD_INVALID`. */
export const wrongPasswordError = ({ location }: Backend): AppError =>
  new AppError('REPOSITORY_PASSWORD_INVALID', {
    message: `the password does not open the backup repository ${location}`,
  });
