import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import { createClusterCa, parseClusterCa } from './ca';
import { buildCertificate } from './certificate-builder';
import { normalizeFingerprint } from './fingerprint';
import { generateKey } from './keys';
import { createLeaf } from './leaf';
import { openssl } from './testing/openssl';
import type { ClusterCa } from './types';

let ca: ClusterCa;
beforeAll(async () => {
  ca = await createClusterCa({ now: Date.now });
});

describe('createClusterCa', () => {
  it('creates a P-256 CA that is valid for ten years and may sign one level of CAs', async () => {
    const text = await openssl(['x509', '-noout', '-text', '-nameopt', 'oneline', '-in', '@ca'], { ca: ca.certPem });
    expect(text).toContain('ASN1 OID: prime256v1');
    expect(text).toContain('ecdsa-with-SHA256');
    expect(text).toMatch(/Basic Constraints: critical\s+CA:TRUE, pathlen:1/);
    expect(text).toMatch(/Key Usage: critical\s+Certificate Sign, CRL Sign/);
    expect(text).toContain('Subject Key Identifier');
    expect(text).toContain(`CN = Quorate cluster CA, O = quorate-${ca.clusterId}`);
    const certificate = new X509Certificate(ca.certPem);
    const years = (Date.parse(certificate.validTo) - Date.now()) / (365.25 * 24 * 3_600_000);
    expect(years).toBeGreaterThan(9.9);
    expect(years).toBeLessThan(10.1);
    expect(ca.clusterId).toMatch(/^[0-9a-f]{16}$/);
  });

  it('has the fingerprint that openssl prints', async () => {
    const printed = await openssl(['x509', '-noout', '-fingerprint', '-sha256', '-in', '@ca'], { ca: ca.certPem });
    expect(normalizeFingerprint(printed)).toBe(ca.fingerprint);
  });
});

describe('parseClusterCa', () => {
  it('parses a created CA, with and without the key', () => {
    expect(parseClusterCa({ certPem: ca.certPem, keyPem: ca.keyPem })).toEqual(ca);
    expect(parseClusterCa({ certPem: ca.certPem, keyPem: null })).toEqual({ ...ca, keyPem: null });
  });

  it('rejects invalid text, a leaf certificate, a mismatched key, another curve and a CA without a cluster ID', async () => {
    const leaf = await createLeaf(ca, {
      kind: 'server',
      clusterId: ca.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: [],
    });
    const key = await generateKey();
    const foreign = await buildCertificate({
      subject: [{ name: 'commonName', value: 'Some CA' }],
      publicKeyPem: key.publicKeyPem,
      issuerCertPem: null,
      issuerKeyPem: key.keyPem,
      nowMs: Date.now(),
      validForMs: 3_600_000,
      use: { kind: 'ca' },
    });
    const otherCurve = await openssl(
      ['req', '-x509', '-new', '-key', '@key', '-subj', `/CN=Quorate cluster CA/O=quorate-${ca.clusterId}`],
      {
        key: generateKeyPairSync('ec', { namedCurve: 'P-384' })
          .privateKey.export({ type: 'pkcs8', format: 'pem' })
          .toString(),
      },
    );
    const invalidInputs: [string, { certPem: string; keyPem: string | null }][] = [
      ['failed to parse the certificate', { certPem: 'x', keyPem: null }],
      ['not a self-signed CA', { certPem: leaf.certPem, keyPem: null }],
      ['does not match', { certPem: ca.certPem, keyPem: leaf.keyPem }],
      ['does not match', { certPem: ca.certPem, keyPem: 'x' }],
      ['must be an ECDSA P-256 key', { certPem: otherCurve, keyPem: null }],
      ['does not contain a Quorate cluster ID', { certPem: foreign, keyPem: null }],
    ];
    for (const [message, pems] of invalidInputs)
      expect(() => parseClusterCa(pems)).toThrow(
        expect.objectContaining({ code: 'CERT_INVALID', message: expect.stringContaining(message) }),
      );
  });
});
