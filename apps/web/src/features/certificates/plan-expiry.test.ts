import type { Certificate } from '@quorate/core/api/certificates';
import { describe, expect, it } from 'vitest';
import {
  countDown,
  distinctCas,
  endWords,
  expiryTone,
  renewalWords,
  sortByExpiry,
  splitByHorizon,
} from './plan-expiry';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const certificate = (use: Certificate['use'], notAfter: string, fingerprint = 'sha256:aa'): Certificate => ({
  use,
  subject: 's',
  issuer: 'i',
  hosts: [],
  fingerprint,
  notBefore: '2026-01-01T00:00:00.000Z',
  notAfter,
  isRenewed: use !== 'cluster-ca' && use !== 'public',
});

describe('the time that a certificate has left', () => {
  it.each([
    [364 * DAY + HOUR, '364 days'],
    [2 * DAY, '2 days'],
    [2 * DAY - 1, '47 hours'],
    [HOUR, '60 minutes'],
    [60_000, '1 minute'],
    [-3 * DAY, 'expired 3 days ago'],
  ])('%d ms is told as %s', (leftMs, words) => {
    expect(countDown(leftMs)).toBe(words);
  });

  it('worries at the same limits as the conditions', () => {
    const renewed = { use: 'peer', isRenewed: true } as const;
    const own = { use: 'public', isRenewed: false } as const;
    expect([expiryTone(renewed, 31 * DAY), expiryTone(renewed, 29 * DAY), expiryTone(renewed, 6 * DAY)]).toEqual([
      'ok',
      'warning',
      'critical',
    ]);
    expect([expiryTone(own, 15 * DAY), expiryTone(own, 13 * DAY)]).toEqual(['ok', 'warning']);
    expect(expiryTone({ use: 'cluster-ca', isRenewed: false }, 300 * DAY)).toBe('warning');
  });

  it('says who renews it and what to do', () => {
    expect(renewalWords({ use: 'peer', isRenewed: true })).toBe('Automatic');
    expect(renewalWords({ use: 'public', isRenewed: false })).toBe('Manual');
    const year = { notBefore: '2026-01-01T00:00:00.000Z', notAfter: '2027-01-01T00:00:00.000Z' };
    expect(endWords({ use: 'peer', isRenewed: true, ...year }, -1)).toContain('rejoin it');
    expect(endWords({ use: 'public', isRenewed: false, ...year }, DAY)).toContain('key_file');
    expect(endWords({ use: 'cluster-ca', isRenewed: false, ...year }, 3_000 * DAY)).toContain('ten years');
  });

  it('says when it is renewed as its replica does it: with a third of its life left', () => {
    const peer = {
      use: 'peer',
      isRenewed: true,
      notBefore: '2025-12-02T00:00:00.000Z',
      notAfter: '2026-10-28T00:00:00.000Z',
    } as const;
    expect(endWords(peer, 250 * DAY)).toBe('The certificate will be renewed in 150 days. No restart is required.');
    expect(endWords(peer, 90 * DAY)).toBe('The certificate will be renewed within an hour. No restart is required.');
  });
});

describe('the certificates of all replicas', () => {
  const replicas = [
    {
      memberId: 'a',
      name: 'r1',
      certificates: [
        certificate('cluster-ca', '2036-01-01T00:00:00.000Z'),
        certificate('peer', '2027-03-01T00:00:00.000Z'),
      ],
    },
    {
      memberId: 'b',
      name: 'r2',
      certificates: [
        certificate('cluster-ca', '2036-01-01T00:00:00.000Z'),
        certificate('server', '2027-02-01T00:00:00.000Z'),
      ],
    },
    { memberId: 'c', name: 'r3', certificates: null },
  ];

  it('stand in the order in which they end, without the CA', () => {
    expect(sortByExpiry(replicas).map(({ replica, use }) => `${replica} ${use}`)).toEqual(['r2 server', 'r1 peer']);
  });

  it('are drawn for a year, and counted beyond', () => {
    const certificates = [{ notAfter: '2027-01-01T00:00:00.000Z' }, { notAfter: '2036-01-01T00:00:00.000Z' }];
    expect(splitByHorizon(certificates, Date.parse('2026-01-02T00:00:00.000Z'))).toEqual({
      drawn: certificates.slice(0, 1),
      laterCount: 1,
    });
  });

  it('have one CA, held by those that answered', () => {
    expect(distinctCas(replicas).map(({ heldBy }) => heldBy)).toEqual([['r1', 'r2']]);
  });

  it('show a second CA when somebody holds another', () => {
    const other = {
      memberId: 'd',
      name: 'r4',
      certificates: [certificate('cluster-ca', '2036-01-01T00:00:00.000Z', 'sha256:bb')],
    };
    expect(distinctCas([...replicas, other])).toHaveLength(2);
  });
});
