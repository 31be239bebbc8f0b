import { compareValues } from '@quorate/core/manifests/compare';
import { expect, it } from 'vitest';
import { formatPlan } from './manifests';

const listWarnings = (before: object, after: object): string[] => {
  const changes = compareValues(before, after, ['metadata', 'labels']);
  const plan = formatPlan(
    [{ kind: 'VM', name: 'web', project: 'default', document: 0, action: 'update', changes, destroysData: false }],
    { hasColor: false },
  );
  return plan.match(/Warning: .*/g) ?? [];
};

it('warns only if the plan removes a VM from a backup policy or a security group', () => {
  const labels = { app: 'web', 'backup-policy/daily': 'true', 'security-group/dmz': 'true' };
  expect(listWarnings(labels, {})).toEqual([
    'Warning: VM web loses the label backup-policy/daily. Backup policy daily will no longer back it up.',
    'Warning: VM web loses the label security-group/dmz. The rules of security group dmz will no longer apply to it.',
  ]);
  expect(listWarnings({}, labels)).toEqual([]);
});
