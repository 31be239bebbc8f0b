import { describe, expect, it } from 'vitest';
import { judgeKit, kitFileName, type RecoveryKit, RecoveryKitSchema } from './kit';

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
  it('is named after its cluster and the day it was made', () => {
    expect(kitFileName(kit)).toBe('quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.json');
  });

  it('is refused in another version, and when opening it would take more memory than a kit of ours', () => {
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

describe('the newest kit', () => {
  it('is good as long as CA and cluster key are those of its day', () => {
    expect(judgeKit(KEYS, KEYS)).toBeNull();
    expect(judgeKit(null, KEYS)).toBe('never');
    expect(judgeKit(KEYS, { ...KEYS, caFingerprint: 'sha256:bb' })).toBe('older-ca');
    expect(judgeKit(KEYS, { ...KEYS, clusterKeyId: 'ffff' })).toBe('older-key');
  });

  it('is not blamed by a replica that does not hold the cluster key', () => {
    expect(judgeKit(KEYS, { ...KEYS, clusterKeyId: null })).toBeNull();
  });
});
