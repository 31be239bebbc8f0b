import { createPublicKey } from 'node:crypto';
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { identifyPeer, parseChain } from './chain';
import { issueLeaf } from './leaf';
import { type EnsureLeavesOptions, ensureLeaves, leafExpiry, leafFiles } from './leaf-files';
import type { ClusterCa } from './types';

const DAY = 24 * 3_600_000;
let ca: ClusterCa;
let other: ClusterCa;
let dir = '';
beforeAll(async () => {
  [ca, other] = await Promise.all([createClusterCa({ now: Date.now }), createClusterCa({ now: Date.now })]);
});
beforeEach(async () => {
  dir = join(await mkdtemp(join(tmpdir(), 'quorate-leaves-')), 'pki');
});
afterEach(() => rm(join(dir, '..'), { recursive: true, force: true }));
const ensure = (extra: Partial<EnsureLeavesOptions> = {}) =>
  ensureLeaves({ dir, ca, clusterId: ca.clusterId, generation: 1, memberName: 'n1', hosts: ['127.0.22.1'], ...extra });
const caWithoutKey = () => ({ ...ca, keyPem: null });

describe('ensureLeaves', () => {
  it('issues all three leaves once, and restricts the files to their owner', async () => {
    const files = await ensure();
    expect(files.issued).toEqual(['peer', 'replica', 'server']);
    for (const kind of ['peer', 'replica', 'server'] as const) {
      expect(identifyPeer(parseChain(await readFile(files[kind].certFile, 'utf8')), ca.certPem)).toMatchObject({
        kind,
        memberName: 'n1',
        generation: 1,
      });
      expect((await stat(files[kind].keyFile)).mode & 0o777).toBe(0o600);
    }
    expect((await stat(dir)).mode & 0o777).toBe(0o700);
    expect((await ensure()).issued).toEqual([]);
  });

  it('appends the cluster CA to the replica and server certificates, but not to the etcd peer certificate', async () => {
    const files = await ensure();
    const countCertificates = async (file: string) =>
      (await readFile(file, 'utf8')).split('BEGIN CERTIFICATE').length - 1;
    expect([
      await countCertificates(files.peer.certFile),
      await countCertificates(files.replica.certFile),
      await countCertificates(files.server.certFile),
    ]).toEqual([2, 3, 3]);
    expect(await readFile(files.server.certFile, 'utf8')).toContain(ca.certPem.trim());
  });

  it.each<[string, () => Partial<EnsureLeavesOptions>]>([
    ['the generation changed', () => ({ generation: 2 })],
    ['the name changed', () => ({ memberName: 'n2' })],
    ['an address was added', () => ({ hosts: ['127.0.22.1', '127.0.22.9'] })],
    ['the CA changed', () => ({ ca: other, clusterId: other.clusterId })],
    ['a month has passed', () => ({ now: () => Date.now() + 31 * DAY })],
    ['they have expired', () => ({ now: () => Date.now() + 400 * DAY })],
  ])('reissues the leaves with the same keys when %s', async (_, extra) => {
    const files = await ensure();
    const key = await readFile(files.peer.keyFile, 'utf8');
    expect((await ensure(extra())).issued).toEqual(['peer', 'replica', 'server']);
    expect(await readFile(files.peer.keyFile, 'utf8')).toBe(key);
    expect((await ensure(extra())).issued).toEqual([]);
  });

  it('renews a short-lived certificate according to its own lifetime, and keeps its key', async () => {
    const files = await ensure();
    const key = await readFile(files.peer.keyFile, 'utf8');
    const nowMs = Date.now();
    const subject = {
      kind: 'peer' as const,
      clusterId: ca.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: ['127.0.22.1'],
    };
    const publicKey = createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString();
    await writeFile(
      files.peer.certFile,
      await issueLeaf(ca, { ...subject, nowMs, validForMs: 6 * 3_600_000 }, publicKey),
    );
    expect((await ensure({ now: () => nowMs + 3 * 3_600_000 })).issued).toEqual([]);
    expect((await ensure({ now: () => nowMs + 5 * 3_600_000 })).issued).toEqual(['peer']);
    expect(await readFile(files.peer.keyFile, 'utf8')).toBe(key);
  });

  it('replaces only corrupt files, and generates a new key only if the key is corrupt', async () => {
    const files = await ensure();
    await writeFile(files.server.certFile, 'rubbish');
    expect((await ensure()).issued).toEqual(['server']);
    const key = await readFile(files.replica.keyFile, 'utf8');
    await writeFile(files.replica.keyFile, 'rubbish');
    expect((await ensure()).issued).toEqual(['replica']);
    expect(await readFile(files.replica.keyFile, 'utf8')).not.toBe(key);
    await writeFile(files.peer.keyFile, key);
    expect((await ensure()).issued).toEqual(['peer']);
    await rm(files.peer.keyFile);
    expect((await ensure()).issued).toEqual(['peer']);
  });

  it('keeps stale but usable leaves if the CA key is missing', async () => {
    await ensure();
    expect((await ensure({ ca: caWithoutKey(), hosts: ['127.0.22.9'] })).issued).toEqual([]);
    expect((await ensure({ ca: caWithoutKey(), now: () => Date.now() + 90 * DAY })).issued).toEqual([]);
  });

  it('rejects unusable leaves if the CA key is missing, and names the file', async () => {
    const file = leafFiles(dir).peer.certFile;
    const invalid = expect.objectContaining({ code: 'CERT_INVALID', data: { file } });
    await expect(ensure({ ca: caWithoutKey() })).rejects.toEqual(invalid);
    await ensure();
    await expect(ensure({ ca: caWithoutKey(), generation: 2 })).rejects.toEqual(invalid);
    await expect(ensure({ ca: caWithoutKey(), now: () => Date.now() + 400 * DAY })).rejects.toEqual(invalid);
  });
});

describe('leafExpiry', () => {
  it('lists the expiry time of each certificate', async () => {
    expect(await leafExpiry(dir)).toEqual([]);
    const files = await ensure();
    const expiry = await leafExpiry(dir);
    expect(expiry.map((entry) => entry.file)).toEqual([
      files.peer.certFile,
      files.replica.certFile,
      files.server.certFile,
    ]);
    for (const { notAfter } of expiry) expect((notAfter.getTime() - Date.now()) / DAY).toBeCloseTo(92, 0);
  });
});
