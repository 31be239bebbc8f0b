/**
 * Keeps the index files of repositories on this node, in the binary form of `blob-index.ts`. The name of an index file is
 * the hash of its content, so an entry is never outdated.
 *
 * Entries are encrypted and authenticated with a key that is derived from the repository's master key. A corrupt entry is
 * therefore a cache miss, as is every error of the file system. For the same reason, writes need not be atomic.
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, statfs, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '@quorate/kit/clock';
import type { Backend, ListedFile } from './backend';
import type { Key } from './crypto';

type CachedRepository = { readonly backend: Backend; readonly key: Key; readonly clock: Clock };
export type IndexCache = ReturnType<typeof createIndexCache>;

/** The default holds the index of about 5 TiB of unique data. */
const LIMITS = { defaultBytes: 2 ** 30, shareOfFreeSpace: 1 / 20, unusedMs: 30 * 24 * 3_600_000 };
/** Changing this label makes all entries of an earlier table format unreadable. */
const KEY_LABEL = 'quorate index cache 1';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The space that a file is assumed to need in addition to its content. */
const FILE_OVERHEAD_BYTES = 4_096;

/**
 * Creates the cache in a private directory, which has a subdirectory for each repository. The cache uses at most
 * `maxBytes`, and at most 5 % of the free space. The repositories that were used least recently are removed first.
 */
export const createIndexCache = (root: string, maxBytes = LIMITS.defaultBytes) => {
  /** Concurrent backups and readers share the tables that are in memory. */
  const tablesInUse = new Map<string, WeakRef<Buffer>>();
  /** The size of each subdirectory, in the order of their use. It is read from the disk only once. */
  let usage: Promise<Map<string, { sizeBytes: number; readonly usedMs: number }>> | undefined;

  const open = async ({ backend, key, clock }: CachedRepository, files: readonly ListedFile[]) => {
    const derived = Buffer.from(hkdfSync('sha256', key.encrypt, backend.location, KEY_LABEL, 48));
    const secret = derived.subarray(0, 32);
    const directory = join(root, derived.toString('hex', 32));
    // With the size in the name, a file that was truncated at the destination is read from there again.
    const toName = ({ name, size }: ListedFile): string => `${name}.${size}`;
    usage ??= measureDirectories(root);
    const directories = await usage;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const usedMs = clock.now();
    await utimes(directory, new Date(usedMs), new Date(usedMs));
    const currentNames = new Set(files.map(toName));
    for (const name of await readdir(directory))
      if (!currentNames.has(name)) await rm(join(directory, name), { force: true });
    for (const [path, table] of tablesInUse) if (table.deref() === undefined) tablesInUse.delete(path);
    const sizeBytes = await measureFiles(directory);
    directories.delete(directory);
    directories.set(directory, { sizeBytes, usedMs });

    const getUsedBytes = (): number => [...directories.values()].reduce((sum, entry) => sum + entry.sizeBytes, 0);
    const { bavail, bsize } = await statfs(root);
    const limitBytes = Math.min(maxBytes, (bavail * bsize + getUsedBytes()) * LIMITS.shareOfFreeSpace);
    /** Removes other repositories until `bytes` more fit, and reserves that space. Returns false if that is impossible. */
    const reserve = async (bytes: number): Promise<boolean> => {
      for (const [other, entry] of directories) {
        const isKept = getUsedBytes() + bytes <= limitBytes && usedMs - entry.usedMs < LIMITS.unusedMs;
        if (other === directory || isKept) continue;
        directories.delete(other);
        await rm(other, { recursive: true, force: true });
      }
      const own = directories.get(directory);
      if (own === undefined || getUsedBytes() + bytes > limitBytes) return false;
      own.sizeBytes += bytes;
      return true;
    };
    if (!(await reserve(0))) {
      // The free space has shrunk, so the cache is filled again up to its new limit.
      for (const name of await readdir(directory)) await rm(join(directory, name), { force: true });
      directories.set(directory, { sizeBytes: 0, usedMs });
    }
    const share = (path: string, table: Buffer): Buffer => {
      const shared = tablesInUse.get(path)?.deref() ?? table;
      tablesInUse.set(path, new WeakRef(shared));
      return shared;
    };
    return {
      /** Returns the table of an index file, or null. The caller must not modify it. */
      load: async (file: ListedFile): Promise<Buffer | null> => {
        const path = join(directory, toName(file));
        const table =
          tablesInUse.get(path)?.deref() ??
          (await readFile(path)
            .then((entry) => decryptEntry(secret, file, entry))
            .catch(() => null));
        return table && share(path, table);
      },
      save: async (file: ListedFile, table: Buffer): Promise<void> => {
        const path = join(directory, toName(file));
        share(path, table);
        if (await reserve(table.length + FILE_OVERHEAD_BYTES).catch(() => false))
          await writeFile(path, encryptEntry(secret, file, table), { mode: 0o600 }).catch(() => undefined);
      },
    };
  };
  return {
    /** Opens the entries of one repository, and removes those that are not in `files`. Returns null if that fails. */
    open: (repository: CachedRepository, files: readonly ListedFile[]) => open(repository, files).catch(() => null),
  };
};

const encryptEntry = (secret: Buffer, { name }: ListedFile, table: Buffer): Buffer => {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', secret, nonce).setAAD(Buffer.from(name));
  return Buffer.concat([nonce, cipher.update(table), cipher.final(), cipher.getAuthTag()]);
};

/** Throws unless `encryptEntry` has created the entry for the same repository and file. */
const decryptEntry = (secret: Buffer, { name }: ListedFile, entry: Buffer): Buffer => {
  const nonce = entry.subarray(0, NONCE_BYTES);
  const decipher = createDecipheriv('aes-256-gcm', secret, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.from(name)).setAuthTag(entry.subarray(-TAG_BYTES));
  const table = decipher.update(entry.subarray(NONCE_BYTES, -TAG_BYTES));
  decipher.final();
  return table;
};

const measureFiles = async (directory: string): Promise<number> => {
  const names = await readdir(directory).catch(() => []);
  const stats = await Promise.all(names.map((name) => stat(join(directory, name)).catch(() => null)));
  return stats.reduce((sum, file) => sum + (file?.size ?? 0) + FILE_OVERHEAD_BYTES, 0);
};

const measureDirectories = async (root: string) => {
  const entries: [string, { sizeBytes: number; readonly usedMs: number }][] = [];
  for (const name of await readdir(root).catch(() => [])) {
    const path = join(root, name);
    const usedMs = (await stat(path).catch(() => null))?.mtimeMs ?? 0;
    entries.push([path, { sizeBytes: await measureFiles(path), usedMs }]);
  }
  return new Map(entries.sort(([, a], [, b]) => a.usedMs - b.usedMs));
};
