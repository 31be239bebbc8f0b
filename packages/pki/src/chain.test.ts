import { X509Certificate } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { buildCertificate } from './certificate-builder';
import { identifyPeer, publicKeySha256 } from './chain';
import { generateKey, type KeyPair } from './keys';
import { issueLeaf } from './leaf';
import type { CertKind, ClusterCa } from './types';

let ca: ClusterCa;
let other: ClusterCa;
let key: KeyPair;
beforeAll(async () => {
  [ca, other, key] = await Promise.all([
    createClusterCa({ now: Date.now }),
    createClusterCa({ now: Date.now }),
    generateKey(),
  ]);
});
const issueTestLeaf = async (kind: CertKind, issuer = ca, extra: object = {}) =>
  new X509Certificate(
    await issueLeaf(
      issuer,
      { kind, clusterId: issuer.clusterId, generation: 2, memberName: 'n.1_a', hosts: [], ...extra },
      key.publicKeyPem,
    ),
  );

describe('identifyPeer', () => {
  it.each(['peer', 'replica', 'server'] as const)(
    'returns the kind, cluster, generation, member and key hash of a %s certificate',
    async (kind) => {
      const expected = {
        kind,
        clusterId: ca.clusterId,
        generation: 2,
        memberName: 'n.1_a',
        publicKeySha256: publicKeySha256(key.keyPem),
      };
      expect(identifyPeer(await issueTestLeaf(kind), ca.certPem)).toEqual(expected);
      expect(identifyPeer((await issueTestLeaf(kind)).raw, ca.certPem)).toEqual(expected);
    },
  );

  it('returns null for a certificate of another CA, the CA itself, and invalid bytes', async () => {
    expect(identifyPeer(await issueTestLeaf('replica', other), ca.certPem)).toBeNull();
    expect(identifyPeer(new X509Certificate(ca.certPem), ca.certPem)).toBeNull();
    expect(identifyPeer(Buffer.from('nonsense'), ca.certPem)).toBeNull();
  });

  it('returns null outside the validity period', async () => {
    const nowMs = Date.now();
    const shortLived = await issueTestLeaf('replica', ca, { nowMs, validForMs: 60_000 });
    expect(identifyPeer(shortLived, ca.certPem, nowMs)).not.toBeNull();
    expect(identifyPeer(shortLived, ca.certPem, nowMs + 120_000)).toBeNull();
    expect(identifyPeer(shortLived, ca.certPem, nowMs - 31 * 24 * 3_600_000)).toBeNull();
  });

  it('returns null for a forged certificate that names the CA as its issuer', async () => {
    const forged = await buildCertificate({
      subject: [
        { name: 'commonName', value: 'n1' },
        { name: 'organizationName', value: `quorate-${ca.clusterId}` },
        { name: 'organizationalUnitName', value: 'replica-g2' },
      ],
      publicKeyPem: key.publicKeyPem,
      issuerCertPem: ca.certPem,
      issuerKeyPem: key.keyPem,
      nowMs: Date.now(),
      validForMs: 3_600_000,
      use: { kind: 'leaf', client: true, server: false, hosts: [] },
    });
    expect(identifyPeer(new X509Certificate(forged), ca.certPem)).toBeNull();
  });

  it('returns null for a certificate of the CA with a malformed subject', async () => {
    const subject = (unit: string) => [
      { name: 'commonName' as const, value: 'n1\nOU=replica-g2' },
      { name: 'organizationName' as const, value: `quorate-${ca.clusterId}` },
      { name: 'organizationalUnitName' as const, value: unit },
    ];
    for (const unit of ['admin-g2', 'replica-g0', 'replica-g2x', 'replica'])
      expect(
        identifyPeer(
          new X509Certificate(
            await buildCertificate({
              subject: subject(unit),
              publicKeyPem: key.publicKeyPem,
              issuerCertPem: ca.certPem,
              issuerKeyPem: ca.keyPem ?? '',
              nowMs: Date.now(),
              validForMs: 3_600_000,
              use: { kind: 'leaf', client: true, server: true, hosts: [] },
            }),
          ),
          ca.certPem,
        ),
        unit,
      ).toBeNull();
  });
});

describe('publicKeySha256', () => {
  it('is the same for a private key, its public key and its certificate', async () => {
    const hash = publicKeySha256(key.keyPem);
    expect(hash).toMatch(/^[0-9a-f]{64}$/);
    expect(publicKeySha256(key.publicKeyPem)).toBe(hash);
    expect(publicKeySha256((await issueTestLeaf('peer')).toString())).toBe(hash);
    expect(() => publicKeySha256('x')).toThrow(expect.objectContaining({ code: 'CERT_INVALID' }));
  });
});
