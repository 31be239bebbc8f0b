import { describe, expect, it } from 'vitest';
import { AcmeSettingsSchema } from '../api/acme';
import { DAY_MS } from '../units';
import { type AcmeStateRecord, EMPTY_ACME_STATE, getRetryDelayMs, planNextOrderMs } from './records';

const input = { domains: ['a.example.net', 'b.example.net'], acceptTerms: true };
const settings = AcmeSettingsSchema.parse(input);
const issuedAt = (orderedAtMs: number, fields: object = {}): AcmeStateRecord => ({
  ...EMPTY_ACME_STATE,
  certificate: {
    ...settings,
    certPem: '',
    ciphertext: '',
    notBeforeMs: 0,
    notAfterMs: 90 * DAY_MS,
    orderedAtMs,
    ...fields,
  },
});

describe('planNextOrderMs', () => {
  it('renews after two thirds of the lifetime, and immediately for other domains or another CA', () => {
    expect(planNextOrderMs(settings, issuedAt(0), DAY_MS)).toBe(60 * DAY_MS);
    expect(planNextOrderMs({ ...settings, domains: ['a.example.net'] }, issuedAt(0), DAY_MS)).toBe(0);
    expect(planNextOrderMs({ ...settings, directoryUrl: 'https://ca.example.net' }, issuedAt(0), DAY_MS)).toBe(0);
  });

  it('renews earlier but never later if the CA suggests a time, and not twice in a row within two days', () => {
    const planDay = (fields: object) => planNextOrderMs(settings, issuedAt(0, fields), DAY_MS) / DAY_MS;
    expect([1, 80].map((day) => planDay({ renewAtMs: day * DAY_MS }))).toEqual([1, 60]);
    expect(planDay({ renewAtMs: 0, wasSuggested: true })).toBe(2);
  });

  it('neither orders continuously while the clock is ahead, nor misses the renewal after it is corrected', () => {
    const aheadMs = 1_000 * DAY_MS;
    expect(planNextOrderMs(settings, issuedAt(aheadMs), aheadMs)).toBeGreaterThan(aheadMs);
    expect(planNextOrderMs(settings, issuedAt(aheadMs), DAY_MS)).toBe(60 * DAY_MS);
    const failure = { message: '', replica: '', attempts: 1, atMs: aheadMs, retryAtMs: aheadMs + 1 };
    expect(planNextOrderMs(settings, { ...EMPTY_ACME_STATE, failure }, DAY_MS)).toBe(0);
  });
});

it('doubles the retry delay from 5 minutes up to 6 hours', () => {
  expect([1, 2, 3, 8, 5_000].map((attempts) => getRetryDelayMs(attempts) / 60_000)).toEqual([5, 10, 20, 360, 360]);
});

it.each([
  ['an option as a domain', { domains: ['--pre-hook=id'] }],
  ['two domains in one', { domains: ['a.example.net,b.example.net'] }],
  ['an IP address', { domains: ['192.0.2.1'] }],
  ['a path that leaves the directory', { directoryUrl: 'https://ca.example.net/../../etc' }],
  ['a URL with credentials', { directoryUrl: 'https://user:word@ca.example.net/dir' }],
  ['plain HTTP', { directoryUrl: 'http://ca.example.net/dir' }],
  ['a second line in a key ID', { eab: { keyId: 'k\npre-hook = id', secret: 'abcdefgh' } }],
  ['a second line in a secret', { eab: { keyId: 'k', secret: 'abcdefgh\npre-hook = id' } }],
  ['the manual plugin', { dns: { provider: 'manual' } }],
  ['a file of credentials', { dns: { provider: 'cloudflare', credentials: '/etc/shadow' } }],
  ['terms that are not accepted', { acceptTerms: false }],
])('rejects settings with %s', (_title, fields) => {
  expect(AcmeSettingsSchema.safeParse({ ...input, ...fields }).success).toBe(false);
});
