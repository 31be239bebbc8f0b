import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { GivenProgram } from '@quorate/core/cluster/programs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createGivenPrograms, type GivenPrograms } from './given-program';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(path.join(tmpdir(), 'given-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const { signal } = new AbortController();
const by = 'ada';

/** An archive as `npm run package` makes it, with a program that says `version`; as a Debian package: with its control file. */
const archive = (version: string, { isPackage = false, without = '', node = '' } = {}): Buffer => {
  const root = path.join(directory, `made-${version}`);
  const program = path.join(root, isPackage ? 'usr/lib/quorate' : 'quorate');
  mkdirSync(path.join(program, 'web'), { recursive: true });
  for (const name of ['build.json', 'quorated-program.js', 'quorate.mjs', 'launch.sh', 'web/index.html'])
    if (name !== without) writeFileSync(path.join(program, name), name);
  writeFileSync(path.join(program, 'quorated.mjs'), `console.log(${JSON.stringify(version)})`);
  if (node !== '') {
    mkdirSync(path.join(program, 'runtime'));
    writeFileSync(path.join(program, 'runtime/node'), node, { mode: 0o755 });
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

/** Replicas with one record between them, who fetch from each other. */
const openReplicas = () => {
  let record: GivenProgram | null = null;
  const store = {
    get: async () => record,
    put: async (next: GivenProgram) => {
      record = next;
    },
    remove: async () => {
      record = null;
    },
  };
  const open = (name: string, others: readonly string[]): GivenPrograms & { readonly files: () => number } => {
    const dir = path.join(directory, name);
    const files = () => readdirSync(dir).length;
    return {
      files,
      ...createGivenPrograms({
        store,
        dir,
        others: () => others,
        stream: (file) => send(file),
        clock: { now: () => 1 },
      }),
    };
  };
  async function* send({ url, path: asked }: { readonly url: string; readonly path: string }): AsyncGenerator<Buffer> {
    if (url === 'https://broken') yield Buffer.from('something else');
    else yield await one.open(asked.split('/').at(-1) ?? '');
  }
  const one = open('one', []);
  return { one, two: open('two', ['https://broken', 'https://one']) };
};

it('is taken by one replica, fetched by the others from whoever has the very file, and gone when it is not wanted any more', async () => {
  const { one, two } = openReplicas();
  const given = await one.add({ archive: archive('1.2.3'), sha256: undefined, by }, signal);
  expect(given).toMatchObject({ version: '1.2.3', addedBy: by });
  expect(await two.find(signal)).toEqual(given);
  await expect(two.open(given.sha256)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await two.keep(signal)).toEqual(given);
  expect(
    createHash('sha256')
      .update(await two.open(given.sha256))
      .digest('hex'),
  ).toBe(given.sha256);
  await two.drop('1.2.3', signal);
  expect([await one.keep(signal), await two.keep(signal), one.files(), two.files()]).toEqual([null, null, 0, 0]);
});

it('gives way to the next one', async () => {
  const { one } = openReplicas();
  await one.add({ archive: archive('1.2.3'), sha256: undefined, by }, signal);
  const next = await one.add({ archive: archive('1.2.4'), sha256: undefined, by }, signal);
  expect(await one.keep(signal)).toEqual(next);
  expect(one.files()).toBe(1);
});

it('may come as a Debian package, and is an archive from then on', async () => {
  const { one } = openReplicas();
  const { version, sha256 } = await one.add(
    { archive: archive('2.0.0', { isPackage: true }), sha256: undefined, by },
    signal,
  );
  writeFileSync(path.join(directory, 'kept'), await one.open(sha256));
  expect(version).toBe('2.0.0');
  expect(execFileSync('tar', ['-tzf', path.join(directory, 'kept')], { encoding: 'utf8' })).toContain(
    'quorate/quorated.mjs\n',
  );
});

it('verifies a release with the Node.js that it bundles', async () => {
  const bundled = archive('only the bundled Node.js prints a version', { node: '#!/bin/sh\necho 3.0.0\n' });
  expect(await openReplicas().one.add({ archive: bundled, sha256: undefined, by }, signal)).toMatchObject({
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
  ['that is no archive', () => Buffer.from('x'), undefined, /tar failed to extract the archive/],
  ['that lacks a part', () => archive('1.0.0', { without: 'launch.sh' }), undefined, /launch\.sh is missing/],
  ['that does not run', () => archive('not a version'), undefined, /does not run on this host/],
  ['that changed on its way', () => archive('1.0.0'), '0'.repeat(64), /checksum mismatch/],
])('refuses a file %s, and keeps nothing of it', async (_what, make, sha256, message) => {
  const { one } = openReplicas();
  await expect(one.add({ archive: make(), sha256, by }, signal)).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    message: expect.stringMatching(message),
  });
  expect(await one.keep(signal)).toBeNull();
});
