import { expect, it } from 'vitest';
import { exampleHostReport } from '../api/example-host-report';
import { describeUpdates, hasPendingRelease, listUpdateGaps } from './updates';

it.each([
  [{ keptBack: { total: 2, security: 1 } }, '2 kept back (1 security)'],
  [{ pending: 4, keptBack: { total: 1, security: 0 } }, '4 pending, 1 kept back'],
  [{ staleReason: 'not checked for 3 days' }, 'unknown, not checked for 3 days'],
  [{ checkError: 'Failed to fetch' }, 'unknown, last check failed'],
])('does not call a host with %j up to date', (fields, text) => {
  const updates = { ...exampleHostReport('n1').updates, ...fields };
  expect(describeUpdates(updates, null)).toBe(text);
  expect(listUpdateGaps(updates)).toHaveLength(1);
});

it.each([
  [true, '0.6.0', 'up to date', false],
  [true, '0.5.0', 'no system updates, Quorate 0.6.0 installed but 0.5.0 running', true],
  [true, '0.10.0', 'no system updates, Quorate 0.6.0 installed but 0.10.0 running', false],
  [true, null, 'no system updates', false],
  [false, '0.5.0', 'no system updates, Quorate 0.6.0 available', true],
])('describes a release with isInstalled=%s on a host that runs %s', (isInstalled, running, text, isPending) => {
  const release = { version: '0.6.0', isInstalled, upgradesFrom: '0.5', etcdVersion: null };
  const updates = { ...exampleHostReport('n1').updates, release };
  expect(describeUpdates(updates, running)).toBe(text);
  expect(hasPendingRelease(updates, running)).toBe(isPending);
});
