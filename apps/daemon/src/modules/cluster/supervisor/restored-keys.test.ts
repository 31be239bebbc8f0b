import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas } from '@quorate/pki/ca-trust';
import { createClusterKey, saveClusterKey, withAddedKey } from '@quorate/pki/cluster-key';
import type { ClusterCa } from '@quorate/pki/types';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type KeyFiles, requireMatchingKeys } from './restored-keys';

let oldCa: ClusterCa;
let ca: ClusterCa;
beforeAll(async () => {
  oldCa = await createClusterCa({ now: Date.now });
  ca = await createClusterCa({ now: Date.now, clusterId: oldCa.clusterId });
}, 120_000);

let dir = '';
let files: KeyFiles;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-restored-keys-'));
  files = {
    caFiles: { certFile: join(dir, 'cluster-ca.crt'), keyFile: join(dir, 'cluster-ca.key') },
    clusterKeyFile: join(dir, 'cluster.key'),
  };
  await writeClusterCa(files.caFiles, ca);
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const toCaRecord = ({ certPem, fingerprint, clusterId }: ClusterCa) => ({
  v: 1 as const,
  certPem,
  fingerprint,
  clusterId,
});
const checkKeys = (snapshotCa: ClusterCa, clusterKeyId: string | null) =>
  requireMatchingKeys({ ca: toCaRecord(snapshotCa), clusterKeyId }, { files, snapshot: 's.db' });

describe('requireMatchingKeys', () => {
  it('accepts data from the current CA or from a former CA', async () => {
    expect(await checkKeys(ca, null)).toBe(ca.clusterId);
    await expect(checkKeys(oldCa, null)).rejects.toMatchObject({ code: 'CA_DIVERGED' });
    await addFormerCas(files.caFiles.certFile, [oldCa.fingerprint]);
    expect(await checkKeys(oldCa, null)).toBe(ca.clusterId);
  });

  it('accepts data that was encrypted with any key in the cluster key file', async () => {
    const first = createClusterKey();
    const second = createClusterKey();
    await expect(checkKeys(ca, first.key.keyId)).rejects.toMatchObject({ code: 'CLUSTER_KEY_INVALID' });
    await saveClusterKey(files.clusterKeyFile, second);
    await expect(checkKeys(ca, first.key.keyId)).rejects.toMatchObject({ code: 'CLUSTER_KEY_DIVERGED' });
    await saveClusterKey(files.clusterKeyFile, withAddedKey(second, first));
    expect(await checkKeys(ca, first.key.keyId)).toBe(ca.clusterId);
    expect(await checkKeys(ca, second.key.keyId)).toBe(ca.clusterId);
  });
});
