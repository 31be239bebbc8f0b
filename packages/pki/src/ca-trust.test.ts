import { X509Certificate } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterCa } from './api';
import { createClusterCa } from './ca';
import { type CaFiles, readClusterCa, removeClusterCa, replaceClusterCa, writeClusterCa } from './ca-files';
import { addFormerCas, identifyByAny, nextCaFiles, readFormerCas, readTrust, writeTrust } from './ca-trust';
import { createLeaf } from './leaf';

let old: ClusterCa;
let next: ClusterCa;
let stranger: ClusterCa;
beforeAll(async () => {
  [old, stranger] = await Promise.all([createClusterCa({ now: Date.now }), createClusterCa({ now: Date.now })]);
  next = await createClusterCa({ now: Date.now, clusterId: old.clusterId });
}, 120_000);

let dir = '';
let files: CaFiles;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-trust-'));
  files = { certFile: join(dir, 'ca', 'cluster-ca.crt'), keyFile: join(dir, 'ca', 'cluster-ca.key') };
  await mkdir(dirname(files.certFile));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

describe('createClusterCa for a cluster that exists', () => {
  it('keeps the id of the cluster and shares nothing else', () => {
    expect(next.clusterId).toBe(old.clusterId);
    expect(next.fingerprint).not.toBe(old.fingerprint);
    expect(next.keyPem).not.toBe(old.keyPem);
  });
});

describe('readTrust', () => {
  it('is the own CA alone where nothing else was said', async () => {
    expect(await readTrust(files.certFile, old)).toEqual({
      pem: old.certPem,
      fingerprints: [old.fingerprint],
      file: files.certFile,
    });
  });

  it('adds the other CA of this cluster, in one file for etcd, and nothing after it was taken back', async () => {
    await writeTrust(files.certFile, [old.certPem, next.certPem]);
    const trust = await readTrust(files.certFile, old);
    expect(trust.fingerprints).toEqual([old.fingerprint, next.fingerprint]);
    expect(await readFile(trust.file, 'utf8')).toBe(trust.pem);
    // Whichever of both is the own one, both are trusted.
    expect([...(await readTrust(files.certFile, next)).fingerprints].sort()).toEqual([...trust.fingerprints].sort());
    await writeTrust(files.certFile, null);
    expect((await readTrust(files.certFile, old)).fingerprints).toEqual([old.fingerprint]);
  });

  it('leaves out CAs of other clusters, leaves, and what is no certificate', async () => {
    const leaf = await createLeaf(old, {
      kind: 'replica',
      clusterId: old.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: [],
    });
    await writeTrust(files.certFile, [
      stranger.certPem,
      leaf.certPem,
      '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n',
    ]);
    expect(await readTrust(files.certFile, old)).toMatchObject({
      fingerprints: [old.fingerprint],
      file: files.certFile,
    });
  });
});

describe('identifyByAny', () => {
  it('knows a replica by either CA, and nobody by a CA that is not trusted', async () => {
    const subject = { kind: 'replica', clusterId: old.clusterId, generation: 1, memberName: 'n1', hosts: [] } as const;
    const both = old.certPem + next.certPem;
    for (const ca of [old, next]) {
      const leaf = new X509Certificate((await createLeaf(ca, subject)).certPem);
      expect(identifyByAny(leaf, both)).toMatchObject({ memberName: 'n1', kind: 'replica' });
    }
    const oldLeaf = new X509Certificate((await createLeaf(old, subject)).certPem);
    expect(identifyByAny(oldLeaf, next.certPem)).toBeNull();
    expect(identifyByAny(oldLeaf, '')).toBeNull();
  });
});

describe('former CAs', () => {
  it('are remembered once each', async () => {
    expect(await readFormerCas(files.certFile)).toEqual([]);
    await addFormerCas(files.certFile, [old.fingerprint]);
    await addFormerCas(files.certFile, [old.fingerprint, stranger.fingerprint]);
    expect(await readFormerCas(files.certFile)).toEqual([old.fingerprint, stranger.fingerprint]);
  });

  it('leave out lines that are no fingerprints', async () => {
    await writeFile(join(dirname(files.certFile), 'former-cas'), `rubbish\n${old.fingerprint}\n\n`);
    expect(await readFormerCas(files.certFile)).toEqual([old.fingerprint]);
  });
});

describe('replaceClusterCa', () => {
  it('puts the new pair in the place of the old one', async () => {
    await writeClusterCa(files, old);
    await replaceClusterCa(files, next);
    expect(await readClusterCa(files)).toEqual(next);
  });

  it('leaves a whole pair wherever it is cut off', async () => {
    await writeClusterCa(files, old);
    // After the key was written under its pending name.
    await writeFile(`${files.keyFile}.pending`, next.keyPem ?? '');
    expect(await readClusterCa(files)).toEqual(old);
    // After the certificate.
    await writeFile(files.certFile, next.certPem);
    expect(await readClusterCa(files)).toEqual(next);
    await expect(readFile(`${files.keyFile}.pending`)).rejects.toMatchObject({ code: 'ENOENT' });
    await rename(files.keyFile, `${files.keyFile}.pending`);
    await replaceClusterCa(files, next);
    expect(await readClusterCa(files)).toEqual(next);
  });

  it('refuses a CA without its key', async () => {
    await writeClusterCa(files, old);
    await expect(replaceClusterCa(files, { ...next, keyPem: null })).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    expect(await readClusterCa(files)).toEqual(old);
  });
});

describe('the CA that waits', () => {
  it('lies beside the present one and is removed as a whole', async () => {
    const waiting = nextCaFiles(files.certFile);
    await writeClusterCa(waiting, next);
    expect(await readClusterCa(waiting)).toEqual(next);
    await removeClusterCa(waiting);
    expect(await readClusterCa(waiting)).toBeNull();
    await removeClusterCa(waiting);
  });
});
