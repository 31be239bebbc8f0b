import { X509Certificate } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { generateKey, type KeyPair } from './keys';
import { createLeaf, issueLeaf } from './leaf';
import { openssl } from './testing/openssl';
import type { CertKind, ClusterCa } from './types';

let ca: ClusterCa;
let key: KeyPair;
beforeAll(async () => {
  ca = await createClusterCa({ now: Date.now });
  key = await generateKey();
});

describe('a leaf from issueLeaf', () => {
  const issue = (kind: CertKind, extra: object = {}) => {
    const hosts = ['127.0.22.1', 'N1.example.org', '[2001:db8::1]', '::ffff:10.1.2.3'];
    return issueLeaf(
      ca,
      { kind, clusterId: ca.clusterId, generation: 3, memberName: 'n1', hosts, ...extra },
      key.publicKeyPem,
    );
  };

  it('issues leaves that OpenSSL accepts only for their intended purposes', async () => {
    const verify = async (kind: CertKind, purpose: string) =>
      openssl(['verify', '-x509_strict', '-purpose', purpose, '-CAfile', '@ca', '@leaf'], {
        ca: ca.certPem,
        leaf: await issue(kind),
      });
    for (const [kind, purpose] of [
      ['peer', 'sslserver'],
      ['peer', 'sslclient'],
      ['replica', 'sslclient'],
      ['server', 'sslserver'],
    ] as const)
      expect(await verify(kind, purpose), `${kind} as ${purpose}`).toContain(': OK');
    await expect(verify('replica', 'sslserver')).rejects.toThrow(/purpose/i);
    await expect(verify('server', 'sslclient')).rejects.toThrow(/purpose/i);
  });

  it('uses the cluster and generation as the CN of a peer, and the member name otherwise', async () => {
    const subject = async (kind: CertKind) =>
      openssl(['x509', '-noout', '-subject', '-nameopt', 'oneline', '-in', '@leaf'], { leaf: await issue(kind) });
    expect(await subject('peer')).toContain(
      `CN = quorate-${ca.clusterId}-g3, O = quorate-${ca.clusterId}, OU = peer-g3, UID = n1`,
    );
    expect(await subject('replica')).toContain(`CN = n1, O = quorate-${ca.clusterId}, OU = replica-g3`);
    expect(await subject('server')).toContain(`CN = n1, O = quorate-${ca.clusterId}, OU = server-g3`);
  });

  it('encodes hosts as DNS names or IP addresses, and adds loopback to peer certificates', async () => {
    const text = await openssl(['x509', '-noout', '-ext', 'subjectAltName', '-in', '@leaf'], {
      leaf: await issue('peer'),
    });
    expect(text).toContain(
      'IP Address:127.0.22.1, DNS:n1.example.org, IP Address:2001:DB8:0:0:0:0:0:1, IP Address:0:0:0:0:0:FFFF:A01:203, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1, DNS:localhost',
    );
    const server = new X509Certificate(await issue('server'));
    expect(server.checkIP('2001:db8::1')).toBeDefined();
    expect(server.checkIP('127.0.0.1')).toBeUndefined();
  });

  it('is backdated by a month, has the requested lifetime, and never outlives its CA', async () => {
    const nowMs = Date.now();
    const leaf = new X509Certificate(await issue('peer', { nowMs, validForMs: 3_600_000 }));
    expect(Date.parse(leaf.validFrom)).toBe(Math.floor(nowMs / 1_000) * 1_000 - 30 * 24 * 3_600_000);
    expect(Date.parse(leaf.validTo)).toBe(Math.floor(nowMs / 1_000) * 1_000 + 3_600_000);
    const longLived = new X509Certificate(await issue('peer', { validForMs: 100 * 365 * 24 * 3_600_000 }));
    expect(longLived.validTo).toBe(new X509Certificate(ca.certPem).validTo);
  });

  it('has a unique positive 127-bit serial number and the key ID of its CA', async () => {
    const serials = await Promise.all(
      Array.from({ length: 5 }, async () => new X509Certificate(await issue('server')).serialNumber),
    );
    expect(new Set(serials).size).toBe(5);
    for (const serial of serials) expect(serial).toMatch(/^[4-7][0-9A-F]{31}$/);
    const keyIds = await openssl(
      ['x509', '-noout', '-ext', 'authorityKeyIdentifier,subjectKeyIdentifier', '-in', '@leaf'],
      { leaf: await issue('server') },
    );
    const caKeyId = await openssl(['x509', '-noout', '-ext', 'subjectKeyIdentifier', '-in', '@ca'], {
      ca: ca.certPem,
    });
    const hex = /([0-9A-F]{2}:){19}[0-9A-F]{2}/;
    expect(keyIds).toContain(hex.exec(caKeyId)?.[0]);
  });
});

describe('issueLeaf', () => {
  it('rejects a missing CA key, another cluster ID and invalid hosts', async () => {
    const subject = { kind: 'server', clusterId: ca.clusterId, generation: 1, memberName: 'n1', hosts: [] } as const;
    const { publicKeyPem } = key;
    await expect(issueLeaf({ ...ca, keyPem: null }, subject, publicKeyPem)).rejects.toMatchObject({
      code: 'CA_KEY_MISSING',
    });
    await expect(issueLeaf(ca, { ...subject, clusterId: '0'.repeat(16) }, publicKeyPem)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    for (const host of ['', 'a b', '-x', 'fe80::1%eth0', 'a..b', '*.example.org', 'x'.repeat(64)])
      await expect(issueLeaf(ca, { ...subject, hosts: [host] }, publicKeyPem), host).rejects.toMatchObject({
        code: 'INVALID_INPUT',
      });
  });

  it('issues a certificate for one year by default', async () => {
    const nowMs = Date.parse('2030-01-01T00:00:00Z');
    const request = {
      kind: 'peer',
      clusterId: ca.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: [],
      nowMs,
    } as const;
    expect(new Date(new X509Certificate(await issueLeaf(ca, request, key.publicKeyPem)).validTo).toISOString()).toBe(
      '2031-01-01T00:00:00.000Z',
    );
  });
});

describe('createLeaf', () => {
  it('creates a matching key', async () => {
    const leaf = await createLeaf(ca, {
      kind: 'replica',
      clusterId: ca.clusterId,
      generation: 1,
      memberName: 'n1',
      hosts: [],
    });
    const publicKeys = await Promise.all([
      openssl(['x509', '-noout', '-pubkey', '-in', '@cert'], { cert: leaf.certPem }),
      openssl(['pkey', '-pubout', '-in', '@key'], { key: leaf.keyPem }),
    ]);
    expect(publicKeys[0]).toBe(publicKeys[1]);
  });
});
