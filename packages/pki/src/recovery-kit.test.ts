import { describe, expect, it } from 'vitest';
import { decryptKit, encryptKit, parseKit } from './recovery-kit';
import { kitContent as content } from './testing/kit-content';

const PASSPHRASE = 'four words of a poem';
const encrypt = (passphrase = PASSPHRASE, kitContent = content) =>
  encryptKit(kitContent, { passphrase, workFactor: 10 });
const open = async (text: string, passphrase = PASSPHRASE) => decryptKit(await parseKit(text, 'k.age'), passphrase);

describe('an encrypted recovery kit', { timeout: 60_000 }, () => {
  it('decrypts with its passphrase in any Unicode normalization form', async () => {
    expect(await open(await encrypt())).toEqual(content);
    const passphrase = 'schöne Grüße daheim';
    expect(await open(await encrypt(passphrase), passphrase.normalize('NFD'))).toEqual(content);
    expect(await open(await encrypt(passphrase.normalize('NFD')), passphrase)).toEqual(content);
  });

  it('shows no secrets, and uses a new salt and the full scrypt cost by default', async () => {
    const readKit = async () =>
      Buffer.from(await parseKit(await encryptKit(content, { passphrase: PASSPHRASE }), 'k.age')).toString('latin1');
    const first = await readKit();
    const second = await readKit();
    expect(first).toMatch(/^age-encryption\.org\/v1\n-> scrypt \S{22} 17\n/);
    expect(first.split('\n')[1]).not.toBe(second.split('\n')[1]);
    expect(first).not.toMatch(/the key of the CA|quorate-cluster-key-v1|10\.0\.0\.1/);
  });

  it('gives the same error for a wrong passphrase, a modified header, and modified or truncated data', async () => {
    const bytes = await parseKit(await encrypt(), 'k.age');
    const flip = (offset: number) => bytes.with(offset, (bytes[offset] ?? 0) ^ 1);
    const attempts = [
      decryptKit(bytes, 'four words of a song'),
      ...[flip(40), flip(300), bytes.subarray(0, -1), bytes.subarray(0, 8)].map((item) => decryptKit(item, PASSPHRASE)),
    ];
    for (const error of await Promise.all(attempts.map((attempt) => attempt.catch((thrown) => thrown)))) {
      expect(error).toMatchObject({
        code: 'RECOVERY_KIT_REFUSED',
        message: 'the passphrase is wrong, or the recovery kit was modified',
      });
      expect(error.cause).toBeUndefined();
    }
  });

  it('rejects a file that is not a kit, is truncated or is too large', async () => {
    const large = await encrypt(PASSPHRASE, { ...content, caCert: 'x'.repeat(1024 * 1024) });
    for (const text of ['', 'null', (await encrypt()).slice(0, -30), large])
      await expect(parseKit(text, 'k.age')).rejects.toThrow('k.age is not a recovery kit, or is corrupt');
  });

  it('rejects the format of a newer version', async () => {
    const newer = await encrypt(PASSPHRASE, { ...content, v: 2 as never });
    await expect(open(newer)).rejects.toThrow('requires a newer Quorate release');
  });
});
