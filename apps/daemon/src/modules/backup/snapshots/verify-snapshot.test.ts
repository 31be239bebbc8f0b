import type { Manifest } from '@quorate/core/backup/manifest';
import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import {
  compareCa,
  compareKeys,
  compareRevision,
  compareSha256,
  decodeFinding,
  footerFinding,
} from './verify-snapshot';

const manifest: Manifest = {
  v: 1,
  name: 'quorate-20260606T031500Z.db',
  takenAtMs: 1,
  origin: 'on-demand',
  sizeBytes: 100,
  sha256: 'a'.repeat(64),
  revision: '40',
  keys: { jobs: 3, access: 2 },
  cluster: { clusterId: 'c', generation: 1, caFingerprint: 'sha256:ca', replica: 'a', memberId: '1' },
  versions: { quorate: '1', etcd: '3.5.16' },
  durationMs: 1,
  signature: null,
};
const imported: Manifest = { ...manifest, revision: null, keys: null, cluster: null };

const encoding = {
  compression: 'gzip',
  encryption: 'cluster-key',
  keyId: '0123456789abcdef',
  plainSizeBytes: 400,
  plainSha256: 'c'.repeat(64),
} as const;
const file = (sha256: string, sizeBytes: number) => ({ sha256, sizeBytes, encoding: null });

describe('a file that is compressed or encrypted', () => {
  const stored = { sha256: manifest.sha256, sizeBytes: 100, problem: null, encoding, undecodable: null };

  it('tells how, and what it holds; one that is neither has nothing to decode', () => {
    expect(decodeFinding(stored)).toEqual({
      outcome: 'passed',
      detail: 'gzip, AES-256-GCM with cluster key 0123456789abcdef: 100 B stored, 400 B decoded',
    });
    expect(decodeFinding({ ...stored, encoding: null })).toBeNull();
    expect(footerFinding(stored).detail).toContain('400 B');
  });

  it('tells why it cannot be decoded, or that what it holds is not whole', () => {
    const undecodable = new AppError('SNAPSHOT_KEY_UNKNOWN', { message: 'the key is not here' });
    expect(decodeFinding({ ...stored, encoding: null, undecodable })).toEqual({
      outcome: 'failed',
      detail: 'the key is not here',
    });
    expect(footerFinding({ ...stored, problem: 'no footer' })).toEqual({ outcome: 'failed', detail: 'no footer' });
  });

  it('holds the snapshot that was taken, or another', () => {
    expect(compareSha256(stored, { ...manifest, encoding }).outcome).toBe('passed');
    expect(
      compareSha256(stored, { ...manifest, encoding: { ...encoding, plainSha256: 'd'.repeat(64) } }),
    ).toMatchObject({
      outcome: 'failed',
      detail: expect.stringContaining('the decoded snapshot has SHA-256'),
    });
    // A manifest that was written without it, as for what came by hand.
    expect(compareSha256(stored, manifest).outcome).toBe('passed');
  });
});

describe('the file', () => {
  it('is the one that was taken, or not', () => {
    expect(compareSha256(file(manifest.sha256, 100), manifest).outcome).toBe('passed');
    const other = compareSha256(file('b'.repeat(64), 90), manifest);
    expect(other).toMatchObject({ outcome: 'failed', detail: expect.stringContaining('90 bytes instead of 100') });
    expect(compareSha256(file('b'.repeat(64), 100), manifest).detail).not.toContain('instead');
    expect(compareSha256(file('b', 1), null).outcome).toBe('skipped');
  });
});

describe('the revision', () => {
  it.each([
    [40n, 'passed'],
    [41n, 'passed'],
    [39n, 'failed'],
  ])('%i is %s when it was taken at 40 or later', (found, outcome) => {
    expect(compareRevision(found, manifest).outcome).toBe(outcome);
  });

  it('is only told where nobody knows which one it should be', () => {
    expect(compareRevision(7n, imported)).toMatchObject({ outcome: 'skipped', detail: expect.stringContaining('7') });
    expect(compareRevision(7n, null).outcome).toBe('skipped');
  });
});

describe('records by kind', () => {
  it('are compared as they were when they were counted, whatever came later', () => {
    expect(compareKeys({ now: { jobs: 9, access: 2 }, then: { access: 2, jobs: 3 } }, manifest)).toEqual({
      outcome: 'passed',
      detail: '11 records of 2 types',
    });
  });

  it('that are missing or too many are named', () => {
    const finding = compareKeys({ now: {}, then: { access: 1, audit: 4 } }, manifest);
    expect(finding).toMatchObject({
      outcome: 'failed',
      detail: expect.stringContaining('access 1 instead of 2, audit 4 instead of 0, jobs 0 instead of 3'),
    });
  });

  it('cannot be compared without a manifest, with one that counted nothing, or behind a compaction', () => {
    expect(compareKeys({ now: { other: 5 }, then: null }, null)).toMatchObject({
      outcome: 'skipped',
      detail: expect.stringContaining('5 records'),
    });
    expect(compareKeys({ now: { other: 5 }, then: null }, imported).outcome).toBe('skipped');
    expect(compareKeys({ now: { other: 5 }, then: null }, manifest)).toMatchObject({
      outcome: 'skipped',
      detail: expect.stringContaining('was compacted'),
    });
  });
});

describe('the CA', () => {
  it('is that of the manifest, another, unreadable or missing', () => {
    expect(compareCa({ fingerprint: 'sha256:ca' }, manifest).outcome).toBe('passed');
    expect(compareCa({ fingerprint: 'sha256:other' }, manifest).outcome).toBe('failed');
    expect(compareCa('unreadable', manifest).outcome).toBe('failed');
    expect(compareCa('unreadable', null).outcome).toBe('failed');
    expect(compareCa(null, manifest).outcome).toBe('failed');
  });

  it('is not asked of foreign data', () => {
    expect(compareCa(null, null)).toMatchObject({
      outcome: 'skipped',
      detail: expect.stringContaining('not from a Quorate cluster'),
    });
    expect(compareCa({ fingerprint: 'sha256:ca' }, imported).outcome).toBe('skipped');
  });
});
