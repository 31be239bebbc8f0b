import type { RecoveryKit, RecoveryKitContent } from '@quorate/core/recovery/kit';
import { beforeAll, describe, expect, it } from 'vitest';
import { openKit, parseKit, sealKit } from './recovery-kit';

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
const head = { caFingerprint: 'sha256:aa', createdAt: '2026-11-21T03:02:11.402Z', createdBy: 'ada' };
const cost = { ln: 14, r: 8, p: 1 };
let kit: RecoveryKit;
beforeAll(async () => {
  kit = await sealKit(content, head, { passphrase: PASSPHRASE, cost });
});
const failure = (work: Promise<unknown>) =>
  work.then(
    () => null,
    ({ code, message, cause }: { code: string; message: string; cause?: unknown }) => ({ code, message, cause }),
  );

describe('a sealed kit', () => {
  it('opens with its passphrase, also when that was typed in another composition of the same characters', async () => {
    expect(await openKit(parseKit(JSON.stringify(kit, null, 2), 'k.json'), PASSPHRASE)).toEqual(content);
    const composed = await sealKit(content, head, { passphrase: 'schöne Grüße daheim', cost });
    expect(await openKit(composed, 'schöne Grüße daheim'.normalize('NFD'))).toEqual(content);
  });

  it('shows whose it is, and nothing that is secret', () => {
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

  it('is another one each time: neither salt nor nonce is used twice', async () => {
    const again = await sealKit(content, head, { passphrase: PASSPHRASE, cost });
    expect([
      again.kdf.salt === kit.kdf.salt,
      again.cipher.nonce === kit.cipher.nonce,
      again.sealed === kit.sealed,
    ]).toEqual([false, false, false]);
  });

  it('takes the full work when nothing else is said', async () => {
    const full = await sealKit(content, head, { passphrase: PASSPHRASE });
    expect(full.kdf).toMatchObject({ name: 'scrypt', ln: 17, r: 8, p: 1 });
    expect(await openKit(full, PASSPHRASE)).toEqual(content);
  });
});

describe('what is refused', () => {
  it('a wrong passphrase, a changed byte, a cut end and a changed open part give the very same error', async () => {
    const sealed = Buffer.from(kit.sealed, 'base64');
    const flipped = Buffer.from(sealed);
    flipped[20] = (flipped[20] ?? 0) ^ 1;
    const changed: readonly [RecoveryKit, string][] = [
      [kit, 'four words of a song'],
      [{ ...kit, sealed: flipped.toString('base64') }, PASSPHRASE],
      [{ ...kit, sealed: sealed.subarray(0, -1).toString('base64') }, PASSPHRASE],
      [{ ...kit, sealed: sealed.subarray(0, 8).toString('base64') }, PASSPHRASE],
      [{ ...kit, clusterId: 'ffffffffffffffff' }, PASSPHRASE],
      [{ ...kit, generation: 9 }, PASSPHRASE],
      [{ ...kit, createdBy: 'eve' }, PASSPHRASE],
      [{ ...kit, cipher: { ...kit.cipher, nonce: 'AAAA' } }, PASSPHRASE],
    ];
    const failures = await Promise.all(changed.map(([one, passphrase]) => failure(openKit(one, passphrase))));
    expect(new Set(failures.map((one) => JSON.stringify(one)))).toEqual(
      new Set([
        JSON.stringify({
          code: 'RECOVERY_KIT_REFUSED',
          message: 'the passphrase is wrong, or the recovery kit was modified',
        }),
      ]),
    );
  });

  it('a file that is no kit, a cut one, a huge one, one of a later version', () => {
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

  it('the order of the fields in the file means nothing', async () => {
    const turned = Object.fromEntries(Object.entries(kit).toReversed());
    expect(await openKit(parseKit(JSON.stringify(turned), 'k.json'), PASSPHRASE)).toEqual(content);
  });
});
