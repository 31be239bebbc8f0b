import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { publicKeySha256 } from './chain';
import { createCsr, readCsr } from './csr';
import { generateKey } from './keys';
import { openssl } from './testing/openssl';

const refused = (message: string) =>
  expect.objectContaining({ code: 'INVALID_INPUT', message: expect.stringContaining(message) });
const HEAD = '-----BEGIN CERTIFICATE REQUEST-----';
const FOOT = '-----END CERTIFICATE REQUEST-----';
const toPem = (der: Buffer) => `${HEAD}\n${der.toString('base64')}\n${FOOT}\n`;
const toDer = (pem: string) => Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ''), 'base64');

describe.each(['ec', 'rsa'] as const)('a request for a key of type %s', (type) => {
  it('carries a public key whose owner signed it', async () => {
    const key = await generateKey(type);
    const csr = await createCsr(key.keyPem, 'n2');
    expect(await openssl(['req', '-verify', '-noout', '-subject', '-in', '@csr'], { csr })).toMatch(
      /verify OK[\s\S]*CN = n2|CN = n2[\s\S]*verify OK/,
    );
    expect(await readCsr(csr)).toEqual({
      publicKeyPem: key.publicKeyPem,
      publicKeySha256: publicKeySha256(key.keyPem),
    });
  });

  it('is read when openssl made it', async () => {
    const key = await generateKey(type);
    const csr = await openssl(['req', '-new', '-key', '@key', '-subj', '/CN=n3'], { key: key.keyPem });
    expect((await readCsr(csr)).publicKeyPem).toBe(key.publicKeyPem);
  });

  it('is refused when another key signed it', async () => {
    const one = await generateKey(type);
    const other = await generateKey(type);
    const [csr, publicKey, foreign] = [
      await createCsr(one.keyPem, 'n1'),
      one.publicKeyPem,
      toDer(other.publicKeyPem),
    ].map((part) => (typeof part === 'string' ? toDer(part) : part)) as [Buffer, Buffer, Buffer];
    const at = csr.indexOf(publicKey);
    expect(at).toBeGreaterThan(0);
    const mixed = Buffer.concat([csr.subarray(0, at), foreign, csr.subarray(at + publicKey.length)]);
    await expect(readCsr(toPem(mixed))).rejects.toEqual(refused('signature does not match the public key'));
  });
});

describe('readCsr', () => {
  it('refuses RSA keys that are too small or have an odd exponent, and other curves', async () => {
    const keys = [
      generateKeyPairSync('rsa', { modulusLength: 1_024 }),
      generateKeyPairSync('rsa', { modulusLength: 2_048, publicExponent: 3 }),
      generateKeyPairSync('ec', { namedCurve: 'P-384' }),
    ];
    for (const { privateKey } of keys) {
      const csr = await openssl(['req', '-new', '-key', '@key', '-subj', '/CN=n3'], {
        key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
      });
      await expect(readCsr(csr)).rejects.toEqual(refused('the key must be ECDSA P-256, or RSA'));
    }
  });

  it('refuses text that is no request, and one that nests deeper than any request does', async () => {
    const nested = Array.from({ length: 60 }).reduce<Buffer>(
      (inner) => Buffer.concat([Buffer.from([0x30, inner.length]), inner]),
      Buffer.alloc(0),
    );
    for (const text of ['', 'x', `${HEAD}\nAAAA\n${FOOT}`, toPem(nested)])
      await expect(readCsr(text), text).rejects.toEqual(refused('the request cannot be parsed'));
  });
});
