import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { checkDecoding, checkFooter, compareCa, compareKeys, compareRevision, compareSha256 } from './snapshot-checks';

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

describe('checks of an encoded file', () => {
  const stored = { sha256: manifest.sha256, sizeBytes: 100, problem: null, encoding, undecodable: null };

  it('report the encoding and decoded size, and omit the decode check for a plain file', () => {
    expect(checkDecoding(stored)).toEqual({
      outcome: 'passed',
      detail: 'gzip, age with cluster key 0123456789abcdef: 100 B stored, 400 B decoded',
    });
    expect(checkDecoding({ ...stored, encoding: null })).toBeNull();
    expect(checkFooter(stored).detail).toContain('400 B');
  });

  it('report a decoding error or an invalid footer', () => {
    const undecodable = new AppError('SNAPSHOT_KEY_UNKNOWN', { message: 'the key is not here' });
    expect(checkDecoding({ ...stored, encoding: null, undecodable })).toEqual({
      outcome: 'failed',
      detail: 'the key is not here',
    });
    expect(checkFooter({ ...stored, problem: 'no footer' })).toEqual({ outcome: 'failed', detail: 'no footer' });
  });

  it('compare the checksum of the decoded data with the manifest', () => {
    expect(compareSha256(stored, { ...manifest, encoding }).outcome).toBe('passed');
    expect(
      compareSha256(stored, { ...manifest, encoding: { ...encoding, plainSha256: 'd'.repeat(64) } }),
    ).toMatchObject({
      outcome: 'failed',
      detail: expect.stringContaining('the decoded snapshot has SHA-256'),
    });
    // The manifest of a manually copied file may have no encoding.
    expect(compareSha256(stored, manifest).outcome).toBe('passed');
  });
});

describe('compareSha256', () => {
  it('passes only for the file that the manifest describes', () => {
    expect(compareSha256(file(manifest.sha256, 100), manifest).outcome).toBe('passed');
    const other = compareSha256(file('b'.repeat(64), 90), manifest);
    expect(other).toMatchObject({ outcome: 'failed', detail: expect.stringContaining('90 bytes instead of 100') });
    expect(compareSha256(file('b'.repeat(64), 100), manifest).detail).not.toContain('instead');
    expect(compareSha256(file('b', 1), null).outcome).toBe('skipped');
  });
});

describe('compareRevision', () => {
  it.each([
    [40n, 'passed'],
    [41n, 'passed'],
    [39n, 'failed'],
  ])('revision %i has outcome %s if the manifest specifies 40', (found, outcome) => {
    expect(compareRevision(found, manifest).outcome).toBe(outcome);
  });

  it('skips the check but reports the revision if the expected revision is unknown', () => {
    expect(compareRevision(7n, imported)).toMatchObject({ outcome: 'skipped', detail: expect.stringContaining('7') });
    expect(compareRevision(7n, null).outcome).toBe('skipped');
  });
});

describe('compareKeys', () => {
  it("compares the counts at the manifest's revision and ignores later records", () => {
    expect(compareKeys({ now: { jobs: 9, access: 2 }, then: { access: 2, jobs: 3 } }, manifest)).toEqual({
      outcome: 'passed',
      detail: '11 records of 2 types',
    });
  });

  it('names the record types whose counts differ', () => {
    const result = compareKeys({ now: {}, then: { access: 1, audit: 4 } }, manifest);
    expect(result).toMatchObject({
      outcome: 'failed',
      detail: expect.stringContaining('access 1 instead of 2, audit 4 instead of 0, jobs 0 instead of 3'),
    });
  });

  it('skips the check without a manifest, without expected counts or after a compaction', () => {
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

describe('compareCa', () => {
  it('fails if the CA differs from the manifest, is unreadable or is missing', () => {
    expect(compareCa({ fingerprint: 'sha256:ca' }, manifest).outcome).toBe('passed');
    expect(compareCa({ fingerprint: 'sha256:other' }, manifest).outcome).toBe('failed');
    expect(compareCa('unreadable', manifest).outcome).toBe('failed');
    expect(compareCa('unreadable', null).outcome).toBe('failed');
    expect(compareCa(null, manifest).outcome).toBe('failed');
  });

  it('skips the check for a snapshot without an expected CA', () => {
    expect(compareCa(null, null)).toMatchObject({
      outcome: 'skipped',
      detail: expect.stringContaining('not from a Quorate cluster'),
    });
    expect(compareCa({ fingerprint: 'sha256:ca' }, imported).outcome).toBe('skipped');
  });
});
