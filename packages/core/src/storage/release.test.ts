import { expect, it } from 'vitest';
import { describeRelease } from './release';

const NOW_MS = Date.parse('2026-09-01');

it('describes the oldest version, and names the vulnerability of an archived release', () => {
  expect(describeRelease([], null, NOW_MS)).toBeNull();
  expect(describeRelease(['20.2.4', '18.2.10', '18.2.7'], null, NOW_MS)).toEqual({
    version: '18.2.7',
    notice: expect.stringMatching(/no longer supports Ceph 18.*CVE-2025-30156/),
    isAcknowledged: false,
  });
});

it('has a notice for a later release only after its estimated end of life', () => {
  const laterMs = Date.parse('2026-11-02');
  expect(describeRelease(['19.2.6'], null, NOW_MS)?.notice).toBeNull();
  expect(describeRelease(['19.2.6'], null, laterMs)?.notice).toContain('estimated (2026-10-31)');
  expect(describeRelease(['19.2.6'], null, laterMs)?.notice).not.toContain('CVE');
  expect(describeRelease(['19.2.3'], null, laterMs)?.notice).toContain('CVE');
  expect(describeRelease(['99.2.0'], null, laterMs)?.notice).toBeNull();
});

it('keeps an acknowledgment across updates of the same major version', () => {
  expect(describeRelease(['18.2.8'], '18.2.7', NOW_MS)?.isAcknowledged).toBe(true);
  expect(describeRelease(['18.2.8'], '16.2.15', NOW_MS)?.isAcknowledged).toBe(false);
});
