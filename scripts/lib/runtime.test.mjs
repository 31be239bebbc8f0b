import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { etcdPrograms } from './etcd-programs.mjs';
import { downloadEtcd, pinnedEtcd } from './etcd-release.mjs';
import { etcdVersions } from './etcd-versions.mjs';
import { pinnedNode } from './node-release.mjs';
import { root } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { chooseEtcdToPack, nodeVersionWarning, requireSelfContainedNode } from './runtime.mjs';
import { findMissingDependencies } from './self-contained.mjs';

const isLinux = process.platform === 'linux';
let directory;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-runtime-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Creates a directory in which each etcd program has this content. */
function createPrograms(name, content) {
  const bin = join(directory, name);
  mkdirSync(bin, { recursive: true });
  for (const program of etcdPrograms) writeFileSync(join(bin, program), content, { mode: 0o755 });
  return bin;
}

describe('the check that a program is self-contained', () => {
  const lddOutput = (libraries, symbols = 'GLIBC_2.28') =>
    [
      '\tlinux-vdso.so.1 (0x00007f17ba8cf000)',
      '\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f17ba33e000)',
      '\t/lib64/ld-linux-x86-64.so.2 (0x00007f17ba8d1000)',
      ...libraries.map((line) => `\t${line}`),
      '\n\tVersion information:',
      '\t/usr/bin/node:',
      `\t\tlibc.so.6 (${symbols}) => /lib/x86_64-linux-gnu/libc.so.6`,
      '\t/lib/x86_64-linux-gnu/libstdc++.so.6:',
      '\t\tlibc.so.6 (GLIBC_2.39) => /lib/x86_64-linux-gnu/libc.so.6',
    ].join('\n');

  it.each([
    ['an official build', lddOutput(['libstdc++.so.6 => /usr/lib/x86_64-linux-gnu/libstdc++.so.6 (0x1)']), []],
    ["Debian's build", lddOutput(['libnode.so.115 => /lib/x86_64-linux-gnu/libnode.so.115 (0x1)']), ['libnode.so.115']],
    ['a library that is not found', lddOutput(['libuv.so.1 => not found']), ['libuv.so.1']],
    ['a host with its own GCC', lddOutput(['libstdc++.so.6 => /usr/local/lib64/libstdc++.so.6 (0x1)']), []],
    ['a build for a newer libstdc++', lddOutput([], 'GLIBCXX_3.4.32'), ['GLIBCXX_3.4.32']],
    [
      'a private loader',
      lddOutput(['/nix/ld-linux-x86-64.so.2 => /lib64/ld-linux-x86-64.so.2 (0x1)']),
      ['/nix/ld-linux-x86-64.so.2'],
    ],
    ['a build for a newer glibc', lddOutput([], 'GLIBC_2.38'), ['GLIBC_2.38']],
  ])('lists what a minimal host lacks for %s', (_name, output, missing) => {
    expect(findMissingDependencies(output)).toEqual(missing);
  });

  it.skipIf(!isLinux)(
    'rejects a real program that needs another library, and names the package to install',
    async () => {
      await expect(requireSelfContainedNode('/bin/bash')).rejects.toMatchObject({
        message: expect.stringMatching(/not self-contained: .* needs lib/),
        detail: expect.stringContaining('official Linux build of Node.js'),
      });
    },
  );
});

it('warns about packaging a Node.js version other than the pinned one', () => {
  expect(nodeVersionWarning(pinnedNode.version)).toBeUndefined();
  expect(nodeVersionWarning('20.20.2')).toContain('contains Node.js 20.20.2 instead of');
});

describe.skipIf(!isLinux)('the etcd that is packaged', () => {
  const unavailable = () => Promise.reject(new SetupProblem('offline'));
  const available = (version) => async () => ({ bin: createPrograms('elf', readFileSync('/bin/true')), version });
  const choose = (options) =>
    chooseEtcdToPack({ log: () => undefined, searchPath: '', pinned: unavailable, fallback: unavailable, ...options });

  it('is the 3.6 release that the upgrade tests use', () => {
    expect(pinnedEtcd.version).toBe(etcdVersions['3.6']);
  });

  it.each([
    ['3.5.30', 'older than 3.6.0'],
    ['3.6.1', 'not a Linux executable'],
  ])('is the pinned release if the PATH has a script that reports %s', async (version, reason) => {
    const log = vi.fn();
    const searchPath = createPrograms(version, `#!/bin/sh\necho "etcd Version: ${version}"\n`);
    expect(await choose({ log, searchPath, pinned: available('3.6.17') })).toEqual({
      bin: expect.any(String),
      version: '3.6.17',
    });
    expect(log).toHaveBeenCalledWith(expect.stringContaining(reason));
  });

  it('falls back to the etcd of setup, and reports the features that this version lacks', async () => {
    expect(await choose({ fallback: available('3.5.30') })).toMatchObject({
      version: '3.5.30',
      warning: expect.stringContaining('does not support standbys'),
    });
  });
});

describe.skipIf(!isLinux)('the download of an etcd release', () => {
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const name = `etcd-v3.6.0-linux-${architecture}`;
  let server;
  let releasesUrl;
  let sha256;
  beforeAll(async () => {
    createPrograms(name, 'program');
    const archive = execFileSync('tar', ['-C', directory, '-cz', name]);
    sha256 = createHash('sha256').update(archive).digest('hex');
    server = createServer((request, response) =>
      request.url === `/v3.6.0/${name}.tar.gz` ? response.end(archive) : response.writeHead(404).end(),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    releasesUrl = `http://127.0.0.1:${server.address().port}`;
    vi.stubEnv('no_proxy', '127.0.0.1');
  });
  afterAll(() => {
    vi.unstubAllEnvs();
    server.close();
  });
  const download = (bin, version, digest) =>
    downloadEtcd({ bin, releasesUrl, release: { version, sha256: { [architecture]: digest } } });

  it('unpacks an archive that has the pinned checksum', async () => {
    const bin = join(directory, 'good/bin');
    await download(bin, '3.6.0', sha256);
    expect(readdirSync(bin).sort()).toEqual(etcdPrograms);
  });

  it.each([
    ['another checksum', '3.6.0', 'was expected'],
    ['an HTTP error', '3.6.1', '404'],
  ])('leaves nothing behind after %s', async (_name, version, reason) => {
    await expect(download(join(directory, 'bad/bin'), version, '0'.repeat(64))).rejects.toThrow(reason);
    expect(readdirSync(join(directory, 'bad'))).toEqual([]);
  });
});

describe('the preinst script of quorate-runtime', () => {
  it.each([
    [null, '3.7.4', 0],
    ['3.5.30', '3.6.17', 0],
    ['3.6.17', '3.6.1', 0],
    ['3.5.30', '3.7.4', 1],
    ['3.6.17', '3.5.30', 1],
  ])('on a host whose data is from etcd %s, installing %s exits with %i', (servedBy, version, status) => {
    const host = mkdtempSync(join(directory, 'host-'));
    mkdirSync(join(host, 'var/lib/quorate'), { recursive: true });
    if (servedBy !== null)
      writeFileSync(join(host, 'var/lib/quorate/identity.json'), JSON.stringify({ servedBy }, null, 2));
    const script = readFileSync(join(root, 'deploy/debian/quorate-runtime.preinst'), 'utf8').replace(
      '@ETCD_VERSION@',
      version,
    );
    expect(
      spawnSync('sh', ['-c', script, 'preinst', 'upgrade'], { env: { PATH: process.env.PATH, DPKG_ROOT: host } })
        .status,
    ).toBe(status);
  });
});

// In one transaction, a unit stays down until the units that are ordered before it have restarted.
it.each(['debian/quorate.postinst', 'install.sh'])('%s restarts one unit at a time', (file) => {
  const commands = readFileSync(join(root, 'deploy', file), 'utf8').match(/systemctl (try-)?restart .*/g);
  expect(commands.filter((command) => command.match(/quorate/g).length > 1)).toEqual([]);
});
