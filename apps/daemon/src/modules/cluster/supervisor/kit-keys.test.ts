import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findDifferingKeyFiles, installStagedKeys, requireNoOtherKeys, stageKeys, toKitError } from './kit-keys';
import type { KeyFiles } from './restored-keys';

const OLD_CA = `sha256:${'0c'.repeat(32)}`;
const KEYS = {
  caCert: 'the certificate\n',
  caKey: 'the key\n',
  clusterKey: 'the cluster key',
  formerCas: [OLD_CA],
  createdAt: '2026-11-21T16:51:00.000Z',
};
let directory: string;
let staging: string;
let keyFiles: KeyFiles;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-kit-keys-'));
  staging = join(directory, 'staging');
  const ca = join(directory, 'etc', 'ca');
  // The files are in different directories, because the configuration can set each path separately.
  keyFiles = {
    caFiles: { certFile: join(ca, 'a.crt'), keyFile: join(ca, 'private', 'a.key') },
    clusterKeyFile: join(directory, 'cluster.key'),
  };
});
afterEach(() => rm(directory, { recursive: true, force: true }));

describe('keys from a recovery kit', () => {
  it('stages the keys and installs them idempotently at the configured paths', async () => {
    await stageKeys(staging, KEYS);
    expect((await readdir(staging)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'cluster.key', 'former-cas']);
    for (let attempt = 0; attempt < 2; attempt += 1) await installStagedKeys(staging, keyFiles);
    const { certFile, keyFile } = keyFiles.caFiles;
    expect(
      await Promise.all([certFile, keyFile, keyFiles.clusterKeyFile].map((file) => readFile(file, 'utf8'))),
    ).toEqual(['the certificate\n', 'the key\n', 'the cluster key\n']);
    expect(await readFormerCas(certFile)).toEqual([OLD_CA]);
    expect((await stat(keyFile)).mode & 0o777).toBe(0o600);
    await rm(staging, { recursive: true });
    await installStagedKeys(staging, keyFiles);
    expect(await readFile(keyFile, 'utf8')).toBe('the key\n');
  });

  it('accepts identical keys on disk and rejects the keys of another cluster', async () => {
    await requireNoOtherKeys(keyFiles, KEYS);
    await stageKeys(staging, KEYS);
    await installStagedKeys(staging, keyFiles);
    expect(await findDifferingKeyFiles(keyFiles, KEYS)).toEqual([]);
    await writeFile(keyFiles.clusterKeyFile, 'another\n');
    expect(await findDifferingKeyFiles(keyFiles, KEYS)).toEqual([keyFiles.clusterKeyFile]);
    await mkdir(join(directory, 'etc', 'ca'), { recursive: true });
    await writeFile(keyFiles.caFiles.certFile, 'from another cluster');
    await expect(requireNoOtherKeys(keyFiles, KEYS)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining(keyFiles.caFiles.certFile),
      hint: expect.stringContaining('--force'),
    });
  });

  it('reports a key mismatch as a problem of the kit and names the required key', () => {
    const times = { createdAt: '2026-11-21T16:51:00.000Z', takenAt: '2026-11-21T16:53:00.000Z' };
    const ca = new AppError('CA_DIVERGED', {
      message: 'in /x/.restoring',
      data: { fileFingerprint: 'sha256:aa', rowFingerprint: 'sha256:bb' },
    });
    expect(toKitError(ca, times)).toMatchObject({
      code: 'CA_DIVERGED',
      message:
        'this recovery kit (created 2026-11-21 16:51:00 UTC) contains the CA sha256:aa, but the backup requires the CA sha256:bb',
      hint: expect.not.stringContaining('--drop-encrypted'),
    });
    const key = new AppError('CLUSTER_KEY_DIVERGED', { message: 'x', data: { fileKeyId: 'aa', rowKeyId: 'bb' } });
    expect(toKitError(key, times)).toMatchObject({
      message:
        'this recovery kit (created 2026-11-21 16:51:00 UTC) contains the cluster key aa, but the backup requires the cluster key bb',
      hint: expect.stringMatching(/created after 2026-11-21 16:53:00 UTC.*--drop-encrypted/),
    });
    expect(toKitError(key, { ...times, takenAt: null })).toMatchObject({
      hint: expect.stringContaining('Use a recovery kit created later'),
    });
    const other = new Error('else');
    expect(toKitError(other, times)).toBe(other);
  });
});
