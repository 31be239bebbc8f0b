import type { Certificate } from '@quorate/core/api/certificates';
import { describe, expect, it } from 'vitest';
import {
  describeRenewalMode,
  formatRemainingTime,
  getExpiryAdvice,
  getExpiryTone,
  listDistinctCas,
  sortByExpiry,
} from './describe-expiry';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const createCertificate = (use: Certificate['use'], notAfter: string, fingerprint = 'sha256:aa'): Certificate => ({
  use,
  subject: 's',
  issuer: 'i',
  hosts: [],
  fingerprint,
  notBefore: '2026-01-01T00:00:00.000Z',
  notAfter,
  isRenewed: use !== 'cluster-ca' && use !== 'public',
});

describe('certificate expiration', () => {
  it.each([
    [364 * DAY + HOUR, '364 days'],
    [2 * DAY, '2 days'],
    [2 * DAY - 1, '47 hours'],
    [HOUR, '60 minutes'],
    [60_000, '1 minute'],
    [-3 * DAY, 'expired 3 days ago'],
  ])('formats %d ms as %s', (remainingMs, expected) => {
    expect(formatRemainingTime(remainingMs)).toBe(expected);
  });

  it('uses the same thresholds as the health checks', () => {
    const renewed = { use: 'peer', isRenewed: true } as const;
    const custom = { use: 'public', isRenewed: false } as const;
    expect([
      getExpiryTone(renewed, 31 * DAY),
      getExpiryTone(renewed, 29 * DAY),
      getExpiryTone(renewed, 6 * DAY),
    ]).toEqual(['ok', 'warning', 'critical']);
    expect([getExpiryTone(custom, 15 * DAY), getExpiryTone(custom, 13 * DAY)]).toEqual(['ok', 'warning']);
    expect(getExpiryTone({ use: 'cluster-ca', isRenewed: false }, 300 * DAY)).toBe('warning');
  });

  it('describes how a certificate is renewed and what to do', () => {
    expect(describeRenewalMode({ use: 'peer', isRenewed: true })).toBe('Automatic');
    expect(describeRenewalMode({ use: 'public', isRenewed: false })).toBe('Manual');
    const year = { notBefore: '2026-01-01T00:00:00.000Z', notAfter: '2027-01-01T00:00:00.000Z' };
    expect(getExpiryAdvice({ use: 'peer', isRenewed: true, ...year }, -1)).toContain('rejoin it');
    expect(getExpiryAdvice({ use: 'public', isRenewed: false, ...year }, DAY)).toContain('key_file');
    expect(getExpiryAdvice({ use: 'cluster-ca', isRenewed: false, ...year }, 3_000 * DAY)).toContain('ten years');
  });

  it('predicts the renewal for when a third of the lifetime remains, as the replica does', () => {
    const peer = {
      use: 'peer',
      isRenewed: true,
      notBefore: '2025-12-02T00:00:00.000Z',
      notAfter: '2026-10-28T00:00:00.000Z',
    } as const;
    expect(getExpiryAdvice(peer, 250 * DAY)).toBe(
      'The certificate will be renewed in 150 days. No restart is required.',
    );
    expect(getExpiryAdvice(peer, 90 * DAY)).toBe(
      'The certificate will be renewed within an hour. No restart is required.',
    );
  });
});

describe('the certificates of all replicas', () => {
  const replicas = [
    {
      memberId: 'a',
      name: 'r1',
      certificates: [
        createCertificate('cluster-ca', '2036-01-01T00:00:00.000Z'),
        createCertificate('peer', '2027-03-01T00:00:00.000Z'),
      ],
    },
    {
      memberId: 'b',
      name: 'r2',
      certificates: [
        createCertificate('cluster-ca', '2036-01-01T00:00:00.000Z'),
        createCertificate('server', '2027-02-01T00:00:00.000Z'),
      ],
    },
    { memberId: 'c', name: 'r3', certificates: null },
  ];

  it('sorts certificates by expiration time and omits the cluster CA', () => {
    expect(sortByExpiry(replicas).map(({ replica, use }) => `${replica} ${use}`)).toEqual(['r2 server', 'r1 peer']);
  });

  it('lists one CA with the replicas that responded', () => {
    expect(listDistinctCas(replicas).map(({ heldBy }) => heldBy)).toEqual([['r1', 'r2']]);
  });

  it('lists a second CA if a replica has a different one', () => {
    const other = {
      memberId: 'd',
      name: 'r4',
      certificates: [createCertificate('cluster-ca', '2036-01-01T00:00:00.000Z', 'sha256:bb')],
    };
    expect(listDistinctCas([...replicas, other])).toHaveLength(2);
  });
});
