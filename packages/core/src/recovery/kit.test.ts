import { describe, expect, it } from 'vitest';
import { findKitProblem, kitFileName, type RecoveryKit, RecoveryKitSchema } from './kit';

const KEYS = { caFingerprint: 'sha256:aa', clusterKeyId: '00112233445566aa' };
const kit: RecoveryKit = {
  format: 'quorate-recovery-kit',
  v: 1,
  clusterId: '4f0c0a6f1d7a9b52',
  caFingerprint: 'sha256:aa',
  generation: 2,
  createdAt: '2026-11-21T03:02:11.402Z',
  createdBy: 'ada',
  kdf: { name: 'scrypt', ln: 17, r: 8, p: 1, salt: 'c2FsdA==' },
  cipher: { name: 'aes-256-gcm', nonce: 'bm9uY2U=' },
  sealed: 'c2VhbGVk',
};

describe('a recovery kit', () => {
  it('has a file name with the cluster ID and the creation date', () => {
    expect(kitFileName(kit)).toBe('quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.json');
  });

  it('is rejected if its format is invalid or its scrypt parameters need too much memory', () => {
    expect(RecoveryKitSchema.safeParse(kit).success).toBe(true);
    for (const other of [
      { v: 2 },
      { format: 'else' },
      { clusterId: 'x' },
      { kdf: { ...kit.kdf, ln: 26 } },
      { kdf: { ...kit.kdf, r: 64 } },
      { sealed: '%' },
    ])
      expect(RecoveryKitSchema.safeParse({ ...kit, ...other }).success).toBe(false);
  });
});

describe('findKitProblem', () => {
  it('accepts a kit until the CA or the cluster key is rotated', () => {
    expect(findKitProblem(KEYS, KEYS)).toBeNull();
    expect(findKitProblem(null, KEYS)).toBe('never');
    expect(findKitProblem(KEYS, { ...KEYS, caFingerprint: 'sha256:bb' })).toBe('older-ca');
    expect(findKitProblem(KEYS, { ...KEYS, clusterKeyId: 'ffff' })).toBe('older-key');
  });

  it('does not compare the cluster key on a replica that does not have it', () => {
    expect(findKitProblem(KEYS, { ...KEYS, clusterKeyId: null })).toBeNull();
  });
});
