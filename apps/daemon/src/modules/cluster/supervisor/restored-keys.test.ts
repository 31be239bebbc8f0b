import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClusterCa } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas } from '@quorate/pki/ca-trust';
import { createClusterKey, saveClusterKey, withKey } from '@quorate/pki/cluster-key';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type KeyFiles, requireKeysOf } from './restored-keys';

let old: ClusterCa;
let ca: ClusterCa;
beforeAll(async () => {
  old = await createClusterCa({ now: Date.now });
  ca = await createClusterCa({ now: Date.now, clusterId: old.clusterId });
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

const rowOf = ({ certPem, fingerprint, clusterId }: ClusterCa) => ({ v: 1 as const, certPem, fingerprint, clusterId });
const requireOf = (of: ClusterCa, clusterKeyId: string | null) =>
  requireKeysOf({ ca: rowOf(of), clusterKeyId }, { files, snapshot: 's.db' });

describe('the keys of restored data', () => {
  it('are those on disk, or those that came before', async () => {
    expect(await requireOf(ca, null)).toBe(ca.clusterId);
    await expect(requireOf(old, null)).rejects.toMatchObject({ code: 'CA_DIVERGED' });
    await addFormerCas(files.caFiles.certFile, [old.fingerprint]);
    expect(await requireOf(old, null)).toBe(ca.clusterId);
  });

  it('may be any of several cluster keys', async () => {
    const first = createClusterKey();
    const second = createClusterKey();
    await expect(requireOf(ca, first.key.keyId)).rejects.toMatchObject({ code: 'CLUSTER_KEY_INVALID' });
    await saveClusterKey(files.clusterKeyFile, second);
    await expect(requireOf(ca, first.key.keyId)).rejects.toMatchObject({ code: 'CLUSTER_KEY_DIVERGED' });
    await saveClusterKey(files.clusterKeyFile, withKey(second, first));
    expect(await requireOf(ca, first.key.keyId)).toBe(ca.clusterId);
    expect(await requireOf(ca, second.key.keyId)).toBe(ca.clusterId);
  });
});
