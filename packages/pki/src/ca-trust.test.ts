import { X509Certificate } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { type CaFiles, readClusterCa, removeClusterCa, replaceClusterCa, writeClusterCa } from './ca-files';
import {
  addFormerCas,
  identifyPeerWithTrustBundle,
  nextCaFiles,
  readFormerCas,
  readTrust,
  writeTrust,
} from './ca-trust';
import { createLeaf } from './leaf';
import type { ClusterCa } from './types';

let old: ClusterCa;
let next: ClusterCa;
let otherClusterCa: ClusterCa;
beforeAll(async () => {
  [old, otherClusterCa] = await Promise.all([createClusterCa({ now: Date.now }), createClusterCa({ now: Date.now })]);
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

describe('createClusterCa with an existing cluster ID', () => {
  it('keeps the cluster ID but creates a new key and certificate', () => {
    expect(next.clusterId).toBe(old.clusterId);
    expect(next.fingerprint).not.toBe(old.fingerprint);
    expect(next.keyPem).not.toBe(old.keyPem);
  });
});

describe('readTrust', () => {
  it('trusts only the current CA if there is no trust file', async () => {
    expect(await readTrust(files.certFile, old)).toEqual({
      pem: old.certPem,
      fingerprints: [old.fingerprint],
      file: files.certFile,
    });
  });

  it('adds the second CA of the cluster from the trust file, until that file is removed', async () => {
    await writeTrust(files.certFile, [old.certPem, next.certPem]);
    const trust = await readTrust(files.certFile, old);
    expect(trust.fingerprints).toEqual([old.fingerprint, next.fingerprint]);
    expect(await readFile(trust.file, 'utf8')).toBe(trust.pem);
    // Both CAs are trusted, whichever of them is the current CA.
    expect([...(await readTrust(files.certFile, next)).fingerprints].sort()).toEqual([...trust.fingerprints].sort());
    await writeTrust(files.certFile, null);
    expect((await readTrust(files.certFile, old)).fingerprints).toEqual([old.fingerprint]);
  });

  it('ignores CAs of other clusters, leaf certificates and invalid data', async () => {
    const leaf = await createLeaf(old, {
      kind: 'replica',
      clusterId: old.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: [],
    });
    await writeTrust(files.certFile, [
      otherClusterCa.certPem,
      leaf.certPem,
      '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n',
    ]);
    expect(await readTrust(files.certFile, old)).toMatchObject({
      fingerprints: [old.fingerprint],
      file: files.certFile,
    });
  });
});

describe('identifyPeerWithTrustBundle', () => {
  it('identifies a replica signed by either trusted CA, but not by an untrusted CA', async () => {
    const subject = { kind: 'replica', clusterId: old.clusterId, generation: 1, memberName: 'n1', hosts: [] } as const;
    const both = old.certPem + next.certPem;
    for (const ca of [old, next]) {
      const leaf = new X509Certificate((await createLeaf(ca, subject)).certPem);
      expect(identifyPeerWithTrustBundle(leaf, both)).toMatchObject({ memberName: 'n1', kind: 'replica' });
    }
    const oldLeaf = new X509Certificate((await createLeaf(old, subject)).certPem);
    expect(identifyPeerWithTrustBundle(oldLeaf, next.certPem)).toBeNull();
    expect(identifyPeerWithTrustBundle(oldLeaf, '')).toBeNull();
  });
});

describe('former CAs', () => {
  it('are recorded without duplicates', async () => {
    expect(await readFormerCas(files.certFile)).toEqual([]);
    await addFormerCas(files.certFile, [old.fingerprint]);
    await addFormerCas(files.certFile, [old.fingerprint, otherClusterCa.fingerprint]);
    expect(await readFormerCas(files.certFile)).toEqual([old.fingerprint, otherClusterCa.fingerprint]);
  });

  it('ignore lines that are not fingerprints', async () => {
    await writeFile(join(dirname(files.certFile), 'former-cas'), `rubbish\n${old.fingerprint}\n\n`);
    expect(await readFormerCas(files.certFile)).toEqual([old.fingerprint]);
  });
});

describe('replaceClusterCa', () => {
  it('replaces the certificate and the key', async () => {
    await writeClusterCa(files, old);
    await replaceClusterCa(files, next);
    expect(await readClusterCa(files)).toEqual(next);
  });

  it('leaves a matching certificate and key if it is interrupted at any step', async () => {
    await writeClusterCa(files, old);
    // Simulate a crash after the pending key was written.
    await writeFile(`${files.keyFile}.pending`, next.keyPem ?? '');
    expect(await readClusterCa(files)).toEqual(old);
    // Simulate a crash after the certificate was written.
    await writeFile(files.certFile, next.certPem);
    expect(await readClusterCa(files)).toEqual(next);
    await expect(readFile(`${files.keyFile}.pending`)).rejects.toMatchObject({ code: 'ENOENT' });
    await rename(files.keyFile, `${files.keyFile}.pending`);
    await replaceClusterCa(files, next);
    expect(await readClusterCa(files)).toEqual(next);
  });

  it('rejects a CA without a key', async () => {
    await writeClusterCa(files, old);
    await expect(replaceClusterCa(files, { ...next, keyPem: null })).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    expect(await readClusterCa(files)).toEqual(old);
  });
});

describe('nextCaFiles', () => {
  it('stores the next CA, which can be read and removed like the current CA', async () => {
    const nextFiles = nextCaFiles(files.certFile);
    await writeClusterCa(nextFiles, next);
    expect(await readClusterCa(nextFiles)).toEqual(next);
    await removeClusterCa(nextFiles);
    expect(await readClusterCa(nextFiles)).toBeNull();
    await removeClusterCa(nextFiles);
  });
});
