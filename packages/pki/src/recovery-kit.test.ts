import type { RecoveryKit, RecoveryKitContent } from '@quorate/core/recovery/kit';
import { beforeAll, describe, expect, it } from 'vitest';
import { decryptKit, encryptKit, parseKit } from './recovery-kit';

const PASSPHRASE = 'four words of a poem';
const content: RecoveryKitContent = {
  v: 1,
  clusterId: '4f0c0a6f1d7a9b52',
  generation: 3,
  clusterToken: 'quorate',
  caCert: '-----BEGIN CERTIFICATE-----\nx\n',
  caKey: '-----BEGIN PRIVATE KEY-----\nthe key of the CA\n',
  clusterKey: 'quorate-cluster-key-v1.x.y',
  formerCas: [],
  replicas: [{ name: 'n1', peerUrls: ['https://10.0.0.1:2380'], replicaUrl: 'https://10.0.0.1:8443', publicUrl: null }],
};
const header = { caFingerprint: 'sha256:aa', createdAt: '2026-11-21T03:02:11.402Z', createdBy: 'ada' };
const cost = { ln: 14, r: 8, p: 1 };
let kit: RecoveryKit;
beforeAll(async () => {
  kit = await encryptKit(content, header, { passphrase: PASSPHRASE, cost });
});
const captureError = (work: Promise<unknown>) =>
  work.then(
    () => null,
    ({ code, message, cause }: { code: string; message: string; cause?: unknown }) => ({ code, message, cause }),
  );

describe('an encrypted recovery kit', () => {
  it('decrypts with its passphrase in any Unicode normalization form', async () => {
    expect(await decryptKit(parseKit(JSON.stringify(kit, null, 2), 'k.json'), PASSPHRASE)).toEqual(content);
    const composed = await encryptKit(content, header, { passphrase: 'schöne Grüße daheim', cost });
    expect(await decryptKit(composed, 'schöne Grüße daheim'.normalize('NFD'))).toEqual(content);
  });

  it('shows its cluster and creator in plain text, but no secrets', () => {
    expect(kit).toMatchObject({
      v: 1,
      clusterId: content.clusterId,
      caFingerprint: 'sha256:aa',
      generation: 3,
      createdBy: 'ada',
    });
    const text = JSON.stringify(kit);
    for (const secret of [
      'the key of the CA',
      'quorate-cluster-key-v1',
      '10.0.0.1',
      Buffer.from('the key of the CA').toString('base64'),
    ])
      expect(text).not.toContain(secret);
  });

  it('uses a new salt and nonce each time', async () => {
    const second = await encryptKit(content, header, { passphrase: PASSPHRASE, cost });
    expect([
      second.kdf.salt === kit.kdf.salt,
      second.cipher.nonce === kit.cipher.nonce,
      second.sealed === kit.sealed,
    ]).toEqual([false, false, false]);
  });

  it('uses the full scrypt cost by default', async () => {
    const full = await encryptKit(content, header, { passphrase: PASSPHRASE });
    expect(full.kdf).toMatchObject({ name: 'scrypt', ln: 17, r: 8, p: 1 });
    expect(await decryptKit(full, PASSPHRASE)).toEqual(content);
  });
});

describe('recovery kit validation', () => {
  it('gives the same error for a wrong passphrase, modified or truncated ciphertext, and a modified header', async () => {
    const ciphertext = Buffer.from(kit.sealed, 'base64');
    const flipped = Buffer.from(ciphertext);
    flipped[20] = (flipped[20] ?? 0) ^ 1;
    const changed: readonly [RecoveryKit, string][] = [
      [kit, 'four words of a song'],
      [{ ...kit, sealed: flipped.toString('base64') }, PASSPHRASE],
      [{ ...kit, sealed: ciphertext.subarray(0, -1).toString('base64') }, PASSPHRASE],
      [{ ...kit, sealed: ciphertext.subarray(0, 8).toString('base64') }, PASSPHRASE],
      [{ ...kit, clusterId: 'ffffffffffffffff' }, PASSPHRASE],
      [{ ...kit, generation: 9 }, PASSPHRASE],
      [{ ...kit, createdBy: 'eve' }, PASSPHRASE],
      [{ ...kit, cipher: { ...kit.cipher, nonce: 'AAAA' } }, PASSPHRASE],
    ];
    const failures = await Promise.all(changed.map(([item, passphrase]) => captureError(decryptKit(item, passphrase))));
    expect(new Set(failures.map((item) => JSON.stringify(item)))).toEqual(
      new Set([
        JSON.stringify({
          code: 'RECOVERY_KIT_REFUSED',
          message: 'the passphrase is wrong, or the recovery kit was modified',
        }),
      ]),
    );
  });

  it('rejects a file that is not a kit, is truncated, is too large or has a newer version', () => {
    const text = JSON.stringify(kit);
    for (const other of [
      '',
      'null',
      '[]',
      text.slice(0, -30),
      `${text.slice(0, -1)},"x":"${'x'.repeat(1024 * 1024)}"}`,
    ])
      expect(() => parseKit(other, 'k.json')).toThrow('k.json is not a recovery kit, or is corrupt');
    expect(() => parseKit(JSON.stringify({ ...kit, v: 2 }), 'k.json')).toThrow(
      'k.json uses format version 2, which requires a newer Quorate release',
    );
    expect(() => parseKit(JSON.stringify({ ...kit, kdf: { ...kit.kdf, ln: 30 } }), 'k.json')).toThrow('corrupt');
  });

  it('ignores the order of the fields in the file', async () => {
    const reordered = Object.fromEntries(Object.entries(kit).toReversed());
    expect(await decryptKit(parseKit(JSON.stringify(reordered), 'k.json'), PASSPHRASE)).toEqual(content);
  });
});
