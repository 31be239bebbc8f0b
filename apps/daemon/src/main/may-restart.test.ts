import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { newJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { requireComeback } from './may-restart';

const DAY = 86_400_000;
let dataDir: string;
let paths: Parameters<typeof requireComeback>[0];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-comeback-'));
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

describe('a restart', () => {
  it('is fine while the certificates are good, and whenever the CA key is here', async () => {
    await expect(requireComeback(paths, Date.now())).resolves.toBeUndefined();
    await expect(requireComeback(paths, Date.now() + 400 * DAY)).resolves.toBeUndefined();
    await rm(paths.caKeyFile);
    await expect(requireComeback(paths, Date.now() + 80 * DAY)).resolves.toBeUndefined();
  });

  it('with a certificate that has expired, or does so any moment, is refused where nobody can renew it', async () => {
    await rm(paths.caKeyFile);
    for (const days of [400, 92])
      await expect(requireComeback(paths, Date.now() + days * DAY)).rejects.toMatchObject({
        code: 'CERT_INVALID',
        message: expect.stringContaining('would fail to restart'),
      });
  });

  it('into a join is fine: that brings certificates of its own', async () => {
    await rm(paths.caKeyFile);
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await expect(requireComeback(paths, Date.now() + 400 * DAY)).resolves.toBeUndefined();
  });
});
