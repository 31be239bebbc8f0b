import { HOUR_MS } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { findOverduePolicyVms, selectUnscheduledVms } from './overdue';

const DUE_MS = Date.parse('2026-01-10T02:00:00Z');
const spec = { selector: 'env=prod', schedule: { cron: '0 3 * * *', zone: 'Europe/Berlin' }, isPaused: false };
const activeSinceMs = Date.parse('2026-01-01T00:00:00Z');
const policy = { name: 'off-site', project: 'default', spec, activeSinceMs, lastRun: null };
const web = {
  name: 'web',
  project: 'default',
  labels: { env: 'prod' },
  createdAt: '2026-01-01T00:00:00Z',
  backups: new Map([['off-site', DUE_MS - 24 * HOUR_MS]]),
};
const lastRun = { startedAt: new Date(DUE_MS).toISOString(), failed: 0, pendingJobIds: [] };

describe('findOverduePolicyVms', () => {
  it("reports a VM six hours after the tick in the policy's time zone", () => {
    expect(findOverduePolicyVms(policy, [web], DUE_MS + 5.9 * HOUR_MS)).toEqual([]);
    expect(findOverduePolicyVms(policy, [web], DUE_MS + 6.1 * HOUR_MS)).toEqual([
      { vm: 'web', policy: 'off-site', dueAtMs: DUE_MS },
    ]);
  });

  it.each([
    ['has a backup of the policy', 0, { backups: new Map([['off-site', DUE_MS]]) }],
    ['has a manual backup', 0, { backups: new Map([[null, DUE_MS]]) }],
    ['has only a backup of another policy', 1, { backups: new Map([['local', DUE_MS]]) }],
    ['does not match the selector', 0, { labels: {} }],
    ['is in another project', 0, { project: 'shop' }],
    ['was created while the clock was ahead', 1, { createdAt: '2026-02-01T00:00:00Z' }],
    ['was created after the tick', 0, { createdAt: '2026-01-10T04:00:00Z' }],
  ])('counts a VM that %s as %i overdue', (_, count, changes) => {
    expect(findOverduePolicyVms(policy, [{ ...web, ...changes }], DUE_MS + 7 * HOUR_MS)).toHaveLength(count);
  });

  it.each([
    ['is paused', 1, { spec: { ...spec, isPaused: true } }],
    ['was resumed after the tick', 0, { activeSinceMs: DUE_MS + 1 }],
    ['succeeded before the VM got its label', 0, { lastRun }],
    ['was created while the clock was ahead', 1, { activeSinceMs: DUE_MS + 480 * HOUR_MS }],
    ['succeeded while the clock was ahead', 1, { lastRun: { ...lastRun, startedAt: '2026-02-01T00:00:00Z' } }],
    ['has a stuck job', 1, { lastRun: { ...lastRun, pendingJobIds: ['job'] } }],
  ])('counts the VM of a policy that %s as %i overdue', (_, count, changes) => {
    expect(findOverduePolicyVms({ ...policy, ...changes }, [web], DUE_MS + 7 * HOUR_MS)).toHaveLength(count);
  });
});

it('holds a paused policy to account only for the VMs that need backups and get no others', () => {
  const vms = [
    { ...web, id: 'paused', labels: {} },
    { ...web, id: 'selected' },
    { ...web, id: 'scheduled', labels: {} },
    { ...web, id: 'exempt', labels: {}, needsBackup: false },
  ];
  const policies = [policy, { ...policy, spec: { ...spec, selector: '', isPaused: true } }];
  const job = { kind: 'vm.backup', payload: { vmId: 'scheduled' }, queue: 'default', priority: 0 };
  expect(selectUnscheduledVms(vms, { policies, schedules: [{ job }] })).toMatchObject([{ id: 'paused' }]);
});
