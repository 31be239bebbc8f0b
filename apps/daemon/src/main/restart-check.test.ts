import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { newJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { requireRestartable } from './restart-check';

const DAY = 86_400_000;
let dataDir: string;
let paths: Parameters<typeof requireRestartable>[0];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-restart-check-'));
  paths = { dataDir, caCertFile: join(dataDir, 'ca.crt'), caKeyFile: join(dataDir, 'ca.key') };
  const ca = await createClusterCa({ now: Date.now });
  await writeClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }, ca);
  await ensureLeaves({
    dir: join(dataDir, 'pki'),
    ca,
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n1',
    hosts: ['127.0.0.1'],
  });
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

describe('requireRestartable', () => {
  it('passes while the certificates are valid, and always if the CA key is present', async () => {
    await expect(requireRestartable(paths, Date.now())).resolves.toBeUndefined();
    await expect(requireRestartable(paths, Date.now() + 400 * DAY)).resolves.toBeUndefined();
    await rm(paths.caKeyFile);
    await expect(requireRestartable(paths, Date.now() + 80 * DAY)).resolves.toBeUndefined();
  });

  it('fails if a certificate has expired or is about to, and there is no CA key to renew it', async () => {
    await rm(paths.caKeyFile);
    for (const days of [400, 92])
      await expect(requireRestartable(paths, Date.now() + days * DAY)).rejects.toMatchObject({
        code: 'CERT_INVALID',
        message: expect.stringContaining('would fail to restart'),
      });
  });

  it('passes during a join, which installs new certificates', async () => {
    await rm(paths.caKeyFile);
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await expect(requireRestartable(paths, Date.now() + 400 * DAY)).resolves.toBeUndefined();
  });
});
