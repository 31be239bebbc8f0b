import { execFileSync } from 'node:child_process';
import { mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createTlsFiles, type FollowedTlsFiles } from './follow-tls-files';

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

/** A pair as a certificate authority outside of Quorate makes it: leaf, then issuer. */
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
const put = async (pair: { certPem: string; keyPem: string }): Promise<void> => {
  await writeFile(`${files.certFile}.new`, pair.certPem);
  await writeFile(`${files.keyFile}.new`, pair.keyPem);
  await rename(`${files.certFile}.new`, files.certFile);
  await rename(`${files.keyFile}.new`, files.keyFile);
};
const create = (): FollowedTlsFiles => createTlsFiles({ files, logger: silentLogger, clock: systemClock });

describe('TLS files of an operator', () => {
  it('are used as they are, and again when they change, without anybody asking', async () => {
    const first = await makePair('one.example');
    const second = await makePair('two.example');
    await put(first);
    const followed = create();
    expect(await followed.look()).toBe(true);
    let changes = 0;
    followed.follow(stop.signal, () => {
      changes += 1;
    });
    await put(second);
    await expect.poll(() => followed.pair()?.certPem).toBe(second.certPem);
    expect([changes, followed.problem()]).toEqual([1, null]);
  });

  it('are never given up for a pair that cannot be used', async () => {
    const first = await makePair('one.example');
    const second = await makePair('two.example');
    await put(first);
    const followed = create();
    await followed.look();
    for (const [broken, reason] of [
      [{ ...first, keyPem: second.keyPem }, /key\.pem does not match the first certificate in .*cert\.pem/],
      [{ ...first, certPem: 'nothing' }, /cert\.pem does not contain a PEM certificate/],
      [{ ...first, keyPem: '' }, /key\.pem does not contain an unencrypted PEM private key/],
    ] as const) {
      await put(broken);
      expect(await followed.look()).toBe(false);
      expect(followed.problem()).toMatch(reason);
      expect(followed.pair()?.certPem).toBe(first.certPem);
    }
    await rm(files.keyFile);
    await followed.look();
    expect(followed.problem()).toMatch(/cannot read .*key\.pem.*ENOENT/);
    await put(second);
    expect([await followed.look(), followed.problem(), followed.pair()?.keyPem]).toEqual([true, null, second.keyPem]);
  });

  it('may be missing at first, and are taken up when they come', async () => {
    const followed = create();
    expect([await followed.look(), followed.pair()]).toEqual([false, null]);
    followed.follow(stop.signal, () => undefined);
    const pair = await makePair('late.example');
    await put(pair);
    await expect.poll(() => followed.pair()?.certPem).toBe(pair.certPem);
  });

  it('may be links into a directory that is swapped as a whole', async () => {
    const data = async (name: string, pair: { certPem: string; keyPem: string }) => {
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
    await data('a', first);
    await symlink('..data/cert.pem', files.certFile);
    await symlink('..data/key.pem', files.keyFile);
    const followed = create();
    await followed.look();
    followed.follow(stop.signal, () => undefined);
    await data('b', second);
    await expect.poll(() => followed.pair()?.certPem).toBe(second.certPem);
  });

  it('may come from openssl, with an elliptic curve key', async () => {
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
    const followed = create();
    expect(await followed.look()).toBe(true);
    expect((followed.pair()?.notAfter.getTime() ?? 0) - Date.now()).toBeGreaterThan(6 * 86_400_000);
  });
});
