import { describe, expect, it } from 'vitest';
import { findKitProblem, kitFileName } from './kit';

const KEYS = { caFingerprint: 'sha256:aa', clusterKeyId: '00112233445566aa' };
const kit = { clusterId: '4f0c0a6f1d7a9b52', createdAt: '2026-11-21T03:02:11.402Z' };

describe('a recovery kit', () => {
  it('has a file name with the cluster ID and the creation date', () => {
    expect(kitFileName(kit)).toBe('quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.age');
  });
});

describe('findKitProblem', () => {
  it('accepts a kit until the CA or the cluster key is rotated', () => {
    expect(findKitProblem(KEYS, KEYS)).toBeNull();
    expect(findKitProblem(null, KEYS)).toBe('never');
    expect(findKitProblem(KEYS, { ...KEYS, caFingerprint: 'sha256:bb' })).toBe('older-ca');
    expect(findKitProblem(KEYS, { ...KEYS, clusterKeyId: 'ffff' })).toBe('older-key');
  });

  it('requires the key of the current replicated storage', () => {
    const withStorage = { ...KEYS, storageFsid: 'a' };
    expect(findKitProblem(KEYS, withStorage)).toBe('older-storage');
    expect(findKitProblem({ ...KEYS, storageFsid: 'b' }, withStorage)).toBe('older-storage');
    expect(findKitProblem(withStorage, withStorage)).toBeNull();
    expect(findKitProblem(withStorage, { ...withStorage, storageUser: 'quorate-recovery' })).toBe('older-storage');
    expect(findKitProblem(withStorage, KEYS)).toBeNull();
  });

  it('does not compare the cluster key on a replica that does not have it', () => {
    expect(findKitProblem(KEYS, { ...KEYS, clusterKeyId: null })).toBeNull();
  });
});
