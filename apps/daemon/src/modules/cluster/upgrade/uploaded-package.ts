/**
 * Manages the Quorate package that an administrator uploaded for the next upgrade. The receiving replica verifies the
 * package and stores it in `package/` in its data directory, and the other replicas download it from any replica that
 * has it. One etcd record identifies the package.
 *
 * The daemon may not write executables, so `quorate-install.service` installs the package (`cli/install.ts`).
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PACKAGE_MAX_BYTES, type UploadedPackage } from '@quorate/core/cluster/programs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { requireSupportedVersion } from '@quorate/core/versions/oldest-supported';
import { readBytesIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { exec } from '@quorate/kit/exec';
import { findBundledNode } from './bundled-runtime';
import type { UploadedPackageStore } from './store';

export type UploadedPackageDeps = {
  readonly store: UploadedPackageStore;
  /** The directory that holds the package. */
  readonly dir: string;
  /** Returns the replica listener URLs of the other replicas. */
  readonly otherReplicaUrls: () => readonly string[];
  readonly stream: (file: {
    readonly url: string;
    readonly path: string;
    readonly signal: AbortSignal;
  }) => AsyncIterable<Uint8Array>;
  readonly clock: Pick<Clock, 'now'>;
  /** Throws `DISK_FULL` unless this many bytes can be written to `dir`. */
  readonly requireSpace: (bytes: number) => Promise<void>;
};

/** An estimate of the space that a package and its unpacked files take, as a multiple of the package's size. */
export const UNPACKED_FACTOR = 6;

type Upload = { readonly archive: Buffer; readonly sha256: string | undefined; readonly by: string };

export const createUploadedPackages = ({ store, dir, otherReplicaUrls, stream, ...deps }: UploadedPackageDeps) => ({
  /**
   * Verifies and stores an uploaded package.
   * @throws AppError `INVALID_INPUT`, without changing anything, if the file is not a Quorate release that runs on this
   *   host, or `DISK_FULL`.
   */
  add: async ({ archive, sha256, by }: Upload, signal: AbortSignal): Promise<UploadedPackage> => {
    const actualSha256 = sha256Hex(archive);
    if (sha256 !== undefined && sha256 !== actualSha256)
      throw new AppError('INVALID_INPUT', {
        message: `checksum mismatch: the uploaded package has SHA-256 ${actualSha256}`,
        hint: 'Upload the package again.',
      });
    await deps.requireSpace(UNPACKED_FACTOR * archive.length);
    await mkdir(dir, { recursive: true, mode: 0o700 });
    const scratch = await mkdtemp(join(dir, 'check-'));
    try {
      const file = join(scratch, 'file');
      await writeFile(file, archive);
      const { version, parent } = await unpackRelease(file, scratch, signal);
      // Repack a Debian package as an archive, because replicas on other distributions cannot unpack it.
      const isArchive = parent === scratch;
      if (!isArchive) await run('tar', ['-czf', file, '-C', parent, 'quorate'], signal);
      const stored = isArchive ? archive : await readFile(file);
      const uploaded: UploadedPackage = {
        v: 1,
        version,
        sha256: sha256Hex(stored),
        sizeBytes: stored.length,
        addedAtMs: deps.clock.now(),
        addedBy: by,
      };
      await writeFileAtomic(archivePath(dir, uploaded), stored);
      await store.put(uploaded, { signal });
      return uploaded;
    } finally {
      await rm(scratch, { recursive: true, force: true });
    }
  },

  /** Returns the uploaded release, or null if there is none. This replica may not have downloaded it yet. */
  find: (signal: AbortSignal): Promise<UploadedPackage | null> => store.get({ signal }),

  /** Deletes the record of this version, after all replicas have been upgraded to it. */
  remove: (version: string, signal: AbortSignal): Promise<void> => store.remove(version, { signal }),

  /**
   * Downloads the uploaded package if this replica lacks it, and deletes other packages. Returns null if nothing has
   * been uploaded or no replica could provide the file.
   * @throws AppError `DISK_FULL`.
   */
  sync: async (signal: AbortSignal): Promise<UploadedPackage | null> => {
    const uploaded = await store.get({ signal });
    const name = uploaded === null ? null : archiveName(uploaded);
    for (const entry of await readdir(dir).catch(() => []))
      if (entry.endsWith(ARCHIVE_SUFFIX) && entry !== name) await rm(join(dir, entry), { force: true });
    if (uploaded === null || existsSync(archivePath(dir, uploaded))) return uploaded;
    await deps.requireSpace(uploaded.sizeBytes);
    for (const url of otherReplicaUrls()) {
      const archive = await collect(
        stream({ url, path: `/v1/replica/package/${uploaded.sha256}`, signal }),
        uploaded.sizeBytes,
      ).catch(() => null);
      signal.throwIfAborted();
      if (archive === null || sha256Hex(archive) !== uploaded.sha256) continue;
      await mkdir(dir, { recursive: true, mode: 0o700 });
      await writeFileAtomic(archivePath(dir, uploaded), archive);
      return uploaded;
    }
    return null;
  },

  /**
   * Returns the archive for another replica.
   * @throws AppError `NOT_FOUND`.
   */
  readArchive: async (sha256: string): Promise<Buffer> => {
    const archive = await readBytesIfExists(archivePath(dir, { sha256 }));
    if (archive !== null) return archive;
    throw new AppError('NOT_FOUND', { message: 'this replica does not have the requested upgrade package' });
  },
});
export type UploadedPackages = ReturnType<typeof createUploadedPackages>;

const ARCHIVE_SUFFIX = '.tar.gz';
const archiveName = ({ sha256 }: Pick<UploadedPackage, 'sha256'>): string => `${sha256}${ARCHIVE_SUFFIX}`;
export const archivePath = (dir: string, uploaded: Pick<UploadedPackage, 'sha256'>): string =>
  join(dir, archiveName(uploaded));

const sha256Hex = (content: Buffer): string => createHash('sha256').update(content).digest('hex');

/** Reads a stream into a buffer. Returns null if the stream is larger than expected. */
const collect = async (stream: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<Buffer | null> => {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > Math.min(sizeBytes, PACKAGE_MAX_BYTES)) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
};

const UNPACK_TIMEOUT_MS = 60_000;
/** The files that a release from `npm run package` must contain. */
const REQUIRED_FILES = [
  'build.json',
  'quorated.mjs',
  'quorated-program.js',
  'quorate.mjs',
  'launch.sh',
  'web/index.html',
];

/**
 * Unpacks an archive or a Debian package, and runs its daemon with `--version` to verify that it works on this host.
 * The release is then in the subdirectory `quorate` of `parent`.
 * @throws AppError `INVALID_INPUT` if the file is not a usable release, or `UPGRADE_UNSUPPORTED` if it is too old.
 */
export const unpackRelease = async (
  file: string,
  targetDir: string,
  signal: AbortSignal,
): Promise<{ readonly parent: string; readonly version: string }> => {
  const content = await readFile(file).catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', {
      message: `cannot read ${file}`,
      hint: 'Specify the path of an existing, readable file.',
      cause,
    });
  });
  const isPackage = content.subarray(0, 8).toString('latin1') === '!<arch>\n';
  await (isPackage
    ? run('dpkg-deb', ['-x', file, targetDir], signal)
    : run('tar', ['--no-same-owner', '-xzf', file, '-C', targetDir], signal));
  const parent = isPackage ? join(targetDir, 'usr/lib') : targetDir;
  const missing = REQUIRED_FILES.find((part) => !existsSync(join(parent, 'quorate', part)));
  if (missing !== undefined) throw invalidPackageError(`${missing} is missing`);
  // The release is verified with the Node.js that will run it.
  const node = findBundledNode(join(parent, 'quorate')) ?? process.execPath;
  const args = [join(parent, 'quorate/quorated.mjs'), '--version'];
  const { stdout, stderr } = await exec(node, args, { env: {}, signal, timeoutMs: UNPACK_TIMEOUT_MS }).catch(
    (error: unknown) => {
      if (toAppError(error).code !== 'UNSUPPORTED') throw error;
      throw invalidPackageError('the bundled Node.js does not run on this host');
    },
  );
  const version = /^\d+\.\d+\.\d+\S*$/m.exec(stdout)?.[0];
  if (version === undefined)
    throw invalidPackageError(`the packaged quorated does not run on this host: ${stderr.trim().split('\n')[0]}`);
  requireSupportedVersion(version, { subject: 'the package contains', hint: 'Use the package of a newer release.' });
  return { parent, version };
};

const run = async (file: string, args: readonly string[], signal: AbortSignal): Promise<void> => {
  const { code, stderr } = await exec(file, args, { signal, timeoutMs: UNPACK_TIMEOUT_MS });
  if (code !== 0) throw invalidPackageError(`${file} failed to extract the archive: ${stderr.trim().split('\n')[0]}`);
};

const invalidPackageError = (reason: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `the file is not a valid Quorate package: ${reason}`,
    hint: 'Upload quorate_VERSION_linux_ARCHITECTURE.tar.gz, quorate-VERSION.tar.gz or quorate_VERSION_all.deb, as built by "npm run package".',
  });
