/**
 * Another Quorate that an administrator gave the cluster for its next upgrade: looked at, kept in `program/` of the data directory, and fetched by every other
 * replica from whoever has it. One record in etcd says which it is. Never puts it in its place: the unit `quorate-install.service` of the host does
 * (`cli/install.ts`), because a daemon may write no program.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type GivenProgram, PROGRAM_MAX_BYTES } from '@quorate/core/cluster/programs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { readBytesIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { exec } from '@quorate/kit/exec';
import { findBundledNode } from './bundled-runtime';
import type { GivenProgramStore } from './store';

export type GivenProgramDeps = {
  readonly store: GivenProgramStore;
  /** Where it is kept. */
  readonly dir: string;
  /** Replica listeners of the others. */
  readonly others: () => readonly string[];
  readonly stream: (file: {
    readonly url: string;
    readonly path: string;
    readonly signal: AbortSignal;
  }) => AsyncIterable<Uint8Array>;
  readonly clock: Pick<Clock, 'now'>;
};

type Given = { readonly archive: Buffer; readonly sha256: string | undefined; readonly by: string };

export const createGivenPrograms = ({ store, dir, others, stream, clock }: GivenProgramDeps) => ({
  /** Throws INVALID_INPUT for what is no Quorate that runs here; nothing has changed then. */
  add: async ({ archive, sha256, by }: Given, signal: AbortSignal): Promise<GivenProgram> => {
    const arrived = digestOf(archive);
    if (sha256 !== undefined && sha256 !== arrived)
      throw new AppError('INVALID_INPUT', {
        message: `checksum mismatch: the uploaded package has SHA-256 ${arrived}`,
        hint: 'Upload the package again.',
      });
    await mkdir(dir, { recursive: true, mode: 0o700 });
    const scratch = await mkdtemp(join(dir, 'check-'));
    try {
      const file = join(scratch, 'file');
      await writeFile(file, archive);
      const { version, parent } = await unpackProgram(file, scratch, signal);
      // Replicas that are no Debian cannot open a package.
      const isPacked = parent === scratch;
      if (!isPacked) await run('tar', ['-czf', file, '-C', parent, 'quorate'], signal);
      const kept = isPacked ? archive : await readFile(file);
      const given: GivenProgram = {
        v: 1,
        version,
        sha256: digestOf(kept),
        sizeBytes: kept.length,
        addedAtMs: clock.now(),
        addedBy: by,
      };
      await writeFileAtomic(archiveOf(dir, given), kept);
      await store.put(given, { signal });
      return given;
    } finally {
      await rm(scratch, { recursive: true, force: true });
    }
  },

  /** Returns the uploaded release, or null if there is none. This replica may not have downloaded it yet. */
  find: (signal: AbortSignal): Promise<GivenProgram | null> => store.get({ signal }),

  /** Every replica runs it. */
  drop: (version: string, signal: AbortSignal): Promise<void> => store.remove(version, { signal }),

  /** Has here what the cluster was given, and nothing else. Null: there is nothing, or nobody has given it yet. */
  keep: async (signal: AbortSignal): Promise<GivenProgram | null> => {
    const given = await store.get({ signal });
    const name = given === null ? null : nameOf(given);
    for (const left of await readdir(dir).catch(() => []))
      if (left.endsWith(ENDING) && left !== name) await rm(join(dir, left), { force: true });
    if (given === null || existsSync(archiveOf(dir, given))) return given;
    for (const url of others()) {
      const archive = await collect(
        stream({ url, path: `/v1/replica/program/${given.sha256}`, signal }),
        given.sizeBytes,
      ).catch(() => null);
      signal.throwIfAborted();
      if (archive === null || digestOf(archive) !== given.sha256) continue;
      await mkdir(dir, { recursive: true, mode: 0o700 });
      await writeFileAtomic(archiveOf(dir, given), archive);
      return given;
    }
    return null;
  },

  /** For another replica. Throws NOT_FOUND. */
  open: async (sha256: string): Promise<Buffer> => {
    const archive = await readBytesIfExists(archiveOf(dir, { sha256 }));
    if (archive !== null) return archive;
    throw new AppError('NOT_FOUND', { message: 'this replica does not have the requested upgrade package' });
  },
});
export type GivenPrograms = ReturnType<typeof createGivenPrograms>;

const ENDING = '.tar.gz';
const nameOf = ({ sha256 }: Pick<GivenProgram, 'sha256'>): string => `${sha256}${ENDING}`;
export const archiveOf = (dir: string, given: Pick<GivenProgram, 'sha256'>): string => join(dir, nameOf(given));

const digestOf = (content: Buffer): string => createHash('sha256').update(content).digest('hex');

/** Null: it is larger than it should be. */
const collect = async (pieces: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<Buffer | null> => {
  const all: Uint8Array[] = [];
  let size = 0;
  for await (const piece of pieces) {
    size += piece.length;
    if (size > Math.min(sizeBytes, PROGRAM_MAX_BYTES)) return null;
    all.push(piece);
  }
  return Buffer.concat(all);
};

const UNPACK_MS = 60_000;
/** What a program consists of, as `npm run package` makes it. */
const PARTS = ['build.json', 'quorated.mjs', 'quorated-program.js', 'quorate.mjs', 'launch.sh', 'web/index.html'];

/**
 * Unpacks an archive or a Debian package, and has the program in it tell its version: so it runs on this host. `parent` has it in `quorate`. Throws
 * INVALID_INPUT.
 */
export const unpackProgram = async (
  file: string,
  into: string,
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
    ? run('dpkg-deb', ['-x', file, into], signal)
    : run('tar', ['--no-same-owner', '-xzf', file, '-C', into], signal));
  const parent = isPackage ? join(into, 'usr/lib') : into;
  const missing = PARTS.find((part) => !existsSync(join(parent, 'quorate', part)));
  if (missing !== undefined) throw notQuorate(`${missing} is missing`);
  // The release is verified with the Node.js that will run it.
  const node = findBundledNode(join(parent, 'quorate')) ?? process.execPath;
  const args = [join(parent, 'quorate/quorated.mjs'), '--version'];
  const { stdout, stderr } = await exec(node, args, { env: {}, signal, timeoutMs: UNPACK_MS }).catch(
    (error: unknown) => {
      if (toAppError(error).code !== 'UNSUPPORTED') throw error;
      throw notQuorate('the bundled Node.js does not run on this host');
    },
  );
  const version = /^\d+\.\d+\.\d+\S*$/m.exec(stdout)?.[0];
  if (version === undefined)
    throw notQuorate(`the packaged quorated does not run on this host: ${stderr.trim().split('\n')[0]}`);
  return { parent, version };
};

const run = async (file: string, args: readonly string[], signal: AbortSignal): Promise<void> => {
  const { code, stderr } = await exec(file, args, { signal, timeoutMs: UNPACK_MS });
  if (code !== 0) throw notQuorate(`${file} failed to extract the archive: ${stderr.trim().split('\n')[0]}`);
};

const notQuorate = (why: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `the file is not a valid Quorate package: ${why}`,
    hint: 'Upload quorate_VERSION_linux_ARCHITECTURE.tar.gz, quorate-VERSION.tar.gz or quorate_VERSION_all.deb, as built by "npm run package".',
  });
