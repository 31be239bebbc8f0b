import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { UploadedPackage } from '@quorate/core/cluster/programs';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createUploadedPackages, type UploadedPackages } from './uploaded-package';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(path.join(tmpdir(), 'given-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const { signal } = new AbortController();
const by = 'ada';

/** Builds a release archive or a Debian package like those of `npm run package`. Its daemon only prints `version`. */
const archive = (version: string, { isPackage = false, without = '', node = '' } = {}): Buffer => {
  const root = path.join(directory, `made-${version}`);
  const releaseDir = path.join(root, isPackage ? 'usr/lib/quorate' : 'quorate');
  mkdirSync(path.join(releaseDir, 'web'), { recursive: true });
  for (const name of ['build.json', 'quorated-program.js', 'quorate.mjs', 'launch.sh', 'web/index.html'])
    if (name !== without) writeFileSync(path.join(releaseDir, name), name);
  writeFileSync(path.join(releaseDir, 'quorated.mjs'), `console.log(${JSON.stringify(version)})`);
  if (node !== '') {
    mkdirSync(path.join(releaseDir, 'runtime'));
    writeFileSync(path.join(releaseDir, 'runtime/node'), node, { mode: 0o755 });
  }
  const file = path.join(directory, 'made');
  if (!isPackage) execFileSync('tar', ['-czf', file, '-C', root, 'quorate']);
  else {
    mkdirSync(path.join(root, 'DEBIAN'));
    chmodSync(path.join(root, 'DEBIAN'), 0o755);
    writeFileSync(
      path.join(root, 'DEBIAN/control'),
      `Package: quorate\nVersion: ${version}\nArchitecture: all\nMaintainer: x <x@x.invalid>\nDescription: x\n`,
    );
    execFileSync('dpkg-deb', ['--root-owner-group', '--build', root, file], { stdio: 'ignore' });
  }
  return readFileSync(file);
};

/**
 * Creates two replicas that share one record. The second downloads from a peer that sends wrong data, and then from the
 * first.
 */
const createReplicas = () => {
  let record: UploadedPackage | null = null;
  const disk = { isFull: false };
  const store = {
    get: async () => record,
    put: async (next: UploadedPackage) => {
      record = next;
    },
    remove: async () => {
      record = null;
    },
  };
  const createReplica = (
    name: string,
    others: readonly string[],
  ): UploadedPackages & { readonly files: () => number } => {
    const dir = path.join(directory, name);
    const files = () => readdirSync(dir).length;
    return {
      files,
      ...createUploadedPackages({
        store,
        dir,
        otherReplicaUrls: () => others,
        stream: (file) => send(file),
        clock: { now: () => 1 },
        requireSpace: async () => {
          if (disk.isFull) throw new AppError('DISK_FULL', { message: 'the disk is full' });
        },
      }),
    };
  };
  async function* send({
    url,
    path: requestPath,
  }: {
    readonly url: string;
    readonly path: string;
  }): AsyncGenerator<Buffer> {
    if (url === 'https://broken') yield Buffer.from('something else');
    else yield await first.readArchive(requestPath.split('/').at(-1) ?? '');
  }
  const first = createReplica('one', []);
  return { disk, first, second: createReplica('two', ['https://broken', 'https://one']) };
};

it('distributes an upload to other replicas, verifies its checksum, and deletes it after removal', async () => {
  const { first, second } = createReplicas();
  const uploaded = await first.add({ archive: archive('1.2.3'), sha256: undefined, by }, signal);
  expect(uploaded).toMatchObject({ version: '1.2.3', addedBy: by });
  expect(await second.find(signal)).toEqual(uploaded);
  await expect(second.readArchive(uploaded.sha256)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await second.sync(signal)).toEqual(uploaded);
  expect(
    createHash('sha256')
      .update(await second.readArchive(uploaded.sha256))
      .digest('hex'),
  ).toBe(uploaded.sha256);
  await second.remove('1.2.3', signal);
  expect([await first.sync(signal), await second.sync(signal), first.files(), second.files()]).toEqual([
    null,
    null,
    0,
    0,
  ]);
});

it('stores no package without enough disk space, and downloads it when space is free', async () => {
  const { disk, first, second } = createReplicas();
  const upload = { archive: archive('1.2.3'), sha256: undefined, by };
  const uploaded = await first.add(upload, signal);
  disk.isFull = true;
  await expect(second.add(upload, signal)).rejects.toMatchObject({ code: 'DISK_FULL' });
  await expect(second.sync(signal)).rejects.toMatchObject({ code: 'DISK_FULL' });
  await expect(second.readArchive(uploaded.sha256)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  disk.isFull = false;
  expect(await second.sync(signal)).toEqual(uploaded);
});

it('rejects a release that is too old', async () => {
  const { first } = createReplicas();
  await expect(first.add({ archive: archive('0.4.0'), sha256: undefined, by }, signal)).rejects.toMatchObject({
    code: 'UPGRADE_UNSUPPORTED',
  });
  expect(await first.find(signal)).toBeNull();
});

it('replaces an earlier upload', async () => {
  const { first } = createReplicas();
  await first.add({ archive: archive('1.2.3'), sha256: undefined, by }, signal);
  const next = await first.add({ archive: archive('1.2.4'), sha256: undefined, by }, signal);
  expect(await first.sync(signal)).toEqual(next);
  expect(first.files()).toBe(1);
});

it('converts a Debian package to an archive', async () => {
  const { first } = createReplicas();
  const { version, sha256 } = await first.add(
    { archive: archive('2.0.0', { isPackage: true }), sha256: undefined, by },
    signal,
  );
  writeFileSync(path.join(directory, 'kept'), await first.readArchive(sha256));
  expect(version).toBe('2.0.0');
  expect(execFileSync('tar', ['-tzf', path.join(directory, 'kept')], { encoding: 'utf8' })).toContain(
    'quorate/quorated.mjs\n',
  );
});

it('verifies a release with the Node.js that it bundles', async () => {
  const bundled = archive('only the bundled Node.js prints a version', { node: '#!/bin/sh\necho 3.0.0\n' });
  expect(await createReplicas().first.add({ archive: bundled, sha256: undefined, by }, signal)).toMatchObject({
    version: '3.0.0',
  });
});

it.each([
  [
    'whose Node.js cannot be started',
    () => archive('1.0.0', { node: '#!/missing/loader\n' }),
    undefined,
    /bundled Node\.js does not run/,
  ],
  ['that is not an archive', () => Buffer.from('x'), undefined, /tar failed to extract the archive/],
  ['that lacks a required file', () => archive('1.0.0', { without: 'launch.sh' }), undefined, /launch\.sh is missing/],
  ['that does not run', () => archive('not a version'), undefined, /does not run on this host/],
  ['whose checksum does not match', () => archive('1.0.0'), '0'.repeat(64), /checksum mismatch/],
])('rejects a file %s, and stores nothing', async (_title, make, sha256, message) => {
  const { first } = createReplicas();
  await expect(first.add({ archive: make(), sha256, by }, signal)).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    message: expect.stringMatching(message),
  });
  expect(await first.sync(signal)).toBeNull();
});
