import { execFileSync } from 'node:child_process';
import { mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createTlsFileWatcher, type TlsFileWatcher } from './tls-file-watcher';

let directory: string;
let files: { certFile: string; keyFile: string };
let stop: AbortController;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'tls-files-'));
  files = { certFile: path.join(directory, 'cert.pem'), keyFile: path.join(directory, 'key.pem') };
  stop = new AbortController();
});
afterEach(async () => {
  stop.abort();
  await rm(directory, { recursive: true, force: true });
});

/** Creates a key and a certificate chain (leaf, then issuer), as an external CA would provide them. */
const makePair = async (host: string): Promise<{ certPem: string; keyPem: string }> => {
  const ca = await createClusterCa({ now: Date.now });
  const leaf = await createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: host,
    hosts: [host],
  });
  return { certPem: `${leaf.certPem}\n${ca.certPem}`, keyPem: leaf.keyPem };
};
const writePair = async (pair: { certPem: string; keyPem: string }): Promise<void> => {
  await writeFile(`${files.certFile}.new`, pair.certPem);
  await writeFile(`${files.keyFile}.new`, pair.keyPem);
  await rename(`${files.certFile}.new`, files.certFile);
  await rename(`${files.keyFile}.new`, files.keyFile);
};
const createWatcher = (): TlsFileWatcher => createTlsFileWatcher({ files, logger: silentLogger, clock: systemClock });

describe('operator-provided TLS files', () => {
  it('loads the files and reloads them automatically when they change', async () => {
    const first = await makePair('one.example');
    const second = await makePair('two.example');
    await writePair(first);
    const watcher = createWatcher();
    expect(await watcher.reload()).toBe(true);
    let changes = 0;
    watcher.follow(stop.signal, () => {
      changes += 1;
    });
    await writePair(second);
    await expect.poll(() => watcher.pair()?.certPem).toBe(second.certPem);
    expect([changes, watcher.problem()]).toEqual([1, null]);
  });

  it('keeps the last valid pair if the new files are invalid', async () => {
    const first = await makePair('one.example');
    const second = await makePair('two.example');
    await writePair(first);
    const watcher = createWatcher();
    await watcher.reload();
    for (const [broken, reason] of [
      [{ ...first, keyPem: second.keyPem }, /key\.pem does not match the first certificate in .*cert\.pem/],
      [{ ...first, certPem: 'nothing' }, /cert\.pem does not contain a PEM certificate/],
      [{ ...first, keyPem: '' }, /key\.pem does not contain an unencrypted PEM private key/],
    ] as const) {
      await writePair(broken);
      expect(await watcher.reload()).toBe(false);
      expect(watcher.problem()).toMatch(reason);
      expect(watcher.pair()?.certPem).toBe(first.certPem);
    }
    await rm(files.keyFile);
    await watcher.reload();
    expect(watcher.problem()).toMatch(/cannot read .*key\.pem.*no such file/);
    await writePair(second);
    expect([await watcher.reload(), watcher.problem(), watcher.pair()?.keyPem]).toEqual([true, null, second.keyPem]);
  });

  it('loads files that appear after startup', async () => {
    const watcher = createWatcher();
    expect([await watcher.reload(), watcher.pair()]).toEqual([false, null]);
    watcher.follow(stop.signal, () => undefined);
    const pair = await makePair('late.example');
    await writePair(pair);
    await expect.poll(() => watcher.pair()?.certPem).toBe(pair.certPem);
  });

  it('follows symlinks into a directory that is swapped atomically, as in a Kubernetes secret', async () => {
    const swapDataDir = async (name: string, pair: { certPem: string; keyPem: string }) => {
      const target = path.join(directory, name);
      await rm(target, { recursive: true, force: true });
      execFileSync('mkdir', [target]);
      await writeFile(path.join(target, 'cert.pem'), pair.certPem);
      await writeFile(path.join(target, 'key.pem'), pair.keyPem);
      await symlink(target, path.join(directory, `${name}-link`));
      await rename(path.join(directory, `${name}-link`), path.join(directory, '..data'));
    };
    const first = await makePair('one.example');
    const second = await makePair('two.example');
    await swapDataDir('a', first);
    await symlink('..data/cert.pem', files.certFile);
    await symlink('..data/key.pem', files.keyFile);
    const watcher = createWatcher();
    await watcher.reload();
    watcher.follow(stop.signal, () => undefined);
    await swapDataDir('b', second);
    await expect.poll(() => watcher.pair()?.certPem).toBe(second.certPem);
  });

  it('accepts an elliptic curve key generated by openssl', async () => {
    execFileSync(
      'openssl',
      [
        'req',
        '-x509',
        '-newkey',
        'ec',
        '-pkeyopt',
        'ec_paramgen_curve:prime256v1',
        '-nodes',
        '-days',
        '7',
        '-subj',
        '/CN=own.example',
        '-keyout',
        files.keyFile,
        '-out',
        files.certFile,
      ],
      {
        stdio: 'ignore',
      },
    );
    const watcher = createWatcher();
    expect(await watcher.reload()).toBe(true);
    expect((watcher.pair()?.notAfter.getTime() ?? 0) - Date.now()).toBeGreaterThan(6 * 86_400_000);
  });
});
