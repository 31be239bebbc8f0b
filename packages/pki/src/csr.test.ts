import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { publicKeySha256 } from './chain';
import { createCsr, readCsr } from './csr';
import { generateKey } from './keys';
import { openssl } from './testing/openssl';

const invalidInput = (message: string) =>
  expect.objectContaining({ code: 'INVALID_INPUT', message: expect.stringContaining(message) });
const PEM_HEADER = '-----BEGIN CERTIFICATE REQUEST-----';
const PEM_FOOTER = '-----END CERTIFICATE REQUEST-----';
const toPem = (der: Buffer) => `${PEM_HEADER}\n${der.toString('base64')}\n${PEM_FOOTER}\n`;
const toDer = (pem: string) => Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ''), 'base64');

describe('a certificate signing request', () => {
  it('contains the public key and a valid signature', async () => {
    const key = await generateKey();
    const csr = await createCsr(key.keyPem, 'n2');
    expect(
      await openssl(['req', '-verify', '-noout', '-subject', '-nameopt', 'oneline', '-in', '@csr'], { csr }),
    ).toMatch(/verify OK[\s\S]*CN = n2|CN = n2[\s\S]*verify OK/);
    expect(await readCsr(csr)).toEqual({
      publicKeyPem: key.publicKeyPem,
      publicKeySha256: publicKeySha256(key.keyPem),
    });
  });

  it('can be read if OpenSSL created it', async () => {
    const key = await generateKey();
    const csr = await openssl(['req', '-new', '-key', '@key', '-subj', '/CN=n3'], { key: key.keyPem });
    expect((await readCsr(csr)).publicKeyPem).toBe(key.publicKeyPem);
  });

  it('is rejected if it was signed with another key', async () => {
    const signer = await generateKey();
    const other = await generateKey();
    const [csr, publicKey, foreign] = [
      await createCsr(signer.keyPem, 'n1'),
      signer.publicKeyPem,
      toDer(other.publicKeyPem),
    ].map((part) => (typeof part === 'string' ? toDer(part) : part)) as [Buffer, Buffer, Buffer];
    const offset = csr.indexOf(publicKey);
    expect(offset).toBeGreaterThan(0);
    const mixed = Buffer.concat([csr.subarray(0, offset), foreign, csr.subarray(offset + publicKey.length)]);
    await expect(readCsr(toPem(mixed))).rejects.toEqual(invalidInput('signature does not match the public key'));
  });
});

describe('readCsr', () => {
  it('rejects RSA keys and curves other than P-256', async () => {
    const keys = [
      generateKeyPairSync('rsa', { modulusLength: 2_048 }),
      generateKeyPairSync('ec', { namedCurve: 'P-384' }),
    ];
    for (const { privateKey } of keys) {
      const csr = await openssl(['req', '-new', '-key', '@key', '-subj', '/CN=n3'], {
        key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
      });
      await expect(readCsr(csr)).rejects.toEqual(invalidInput('the key must be ECDSA P-256'));
    }
  });

  it('rejects text that is not a request, and ASN.1 that is nested too deeply', async () => {
    const nested = Array.from({ length: 60 }).reduce<Buffer>(
      (inner) => Buffer.concat([Buffer.from([0x30, inner.length]), inner]),
      Buffer.alloc(0),
    );
    for (const text of ['', 'x', `${PEM_HEADER}\nAAAA\n${PEM_FOOTER}`, toPem(nested)])
      await expect(readCsr(text), text).rejects.toEqual(invalidInput('the request cannot be parsed'));
  });
});
