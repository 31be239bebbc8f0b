import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { differingKeys, installStagedKeys, requireNoOtherKeys, stageKeys, tellOfKit } from './kit-keys';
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
let places: KeyFiles;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-kit-keys-'));
  staging = join(directory, 'staging');
  const ca = join(directory, 'etc', 'ca');
  // Anywhere: the configuration may name them one by one.
  places = {
    caFiles: { certFile: join(ca, 'a.crt'), keyFile: join(ca, 'private', 'a.key') },
    clusterKeyFile: join(directory, 'cluster.key'),
  };
});
afterEach(() => rm(directory, { recursive: true, force: true }));

describe('keys out of a recovery kit', () => {
  it('wait beside the new data and are then put where the configuration says, as often as it is asked for', async () => {
    await stageKeys(staging, KEYS);
    expect((await readdir(staging)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'cluster.key', 'former-cas']);
    for (let at = 0; at < 2; at += 1) await installStagedKeys(staging, places);
    const { certFile, keyFile } = places.caFiles;
    expect(await Promise.all([certFile, keyFile, places.clusterKeyFile].map((file) => readFile(file, 'utf8')))).toEqual(
      ['the certificate\n', 'the key\n', 'the cluster key\n'],
    );
    expect(await readFormerCas(certFile)).toEqual([OLD_CA]);
    expect((await stat(keyFile)).mode & 0o777).toBe(0o600);
    await rm(staging, { recursive: true });
    await installStagedKeys(staging, places);
    expect(await readFile(keyFile, 'utf8')).toBe('the key\n');
  });

  it('may be here already, but not those of another cluster', async () => {
    await requireNoOtherKeys(places, KEYS);
    await stageKeys(staging, KEYS);
    await installStagedKeys(staging, places);
    expect(await differingKeys(places, KEYS)).toEqual([]);
    await writeFile(places.clusterKeyFile, 'another\n');
    expect(await differingKeys(places, KEYS)).toEqual([places.clusterKeyFile]);
    await mkdir(join(directory, 'etc', 'ca'), { recursive: true });
    await writeFile(places.caFiles.certFile, 'from another cluster');
    await expect(requireNoOtherKeys(places, KEYS)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining(places.caFiles.certFile),
      hint: expect.stringContaining('--force'),
    });
  });

  it('of another time are told of as the kit, with the one that is needed, and never as a fault of the snapshot', () => {
    const times = { createdAt: '2026-11-21T16:51:00.000Z', takenAt: '2026-11-21T16:53:00.000Z' };
    const ca = new AppError('CA_DIVERGED', {
      message: 'in /x/.restoring',
      data: { fileFingerprint: 'sha256:aa', rowFingerprint: 'sha256:bb' },
    });
    expect(tellOfKit(ca, times)).toMatchObject({
      code: 'CA_DIVERGED',
      message:
        'this recovery kit (created 2026-11-21 16:51:00 UTC) contains the CA sha256:aa, but the backup requires the CA sha256:bb',
      hint: expect.not.stringContaining('--drop-encrypted'),
    });
    const key = new AppError('CLUSTER_KEY_DIVERGED', { message: 'x', data: { fileKeyId: 'aa', rowKeyId: 'bb' } });
    expect(tellOfKit(key, times)).toMatchObject({
      message:
        'this recovery kit (created 2026-11-21 16:51:00 UTC) contains the cluster key aa, but the backup requires the cluster key bb',
      hint: expect.stringMatching(/created after 2026-11-21 16:53:00 UTC.*--drop-encrypted/),
    });
    expect(tellOfKit(key, { ...times, takenAt: null })).toMatchObject({
      hint: expect.stringContaining('Use a recovery kit created later'),
    });
    const other = new Error('else');
    expect(tellOfKit(other, times)).toBe(other);
  });
});
