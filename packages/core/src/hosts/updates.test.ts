import { expect, it } from 'vitest';
import { exampleHostReport } from '../api/example-host-report';
import { describeUpdates, hasPendingRelease } from './updates';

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
