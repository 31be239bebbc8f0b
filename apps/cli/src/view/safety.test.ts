import type { SafetyReport } from '@quorate/core/api/safety';
import { expect, it } from 'vitest';
import { formatGaps, summarizeGaps } from './safety';

it('points to replicated storage for a VM that would hang without it, and names the data of one host', () => {
  const staysDown = [{ name: 'web1', reason: 'no-storage', detail: null }];
  const hosts = [
    {
      name: 'n1',
      isNode: true,
      quorum: 'kept',
      restartCount: 0,
      downCount: 1,
      staysDown,
      soleDisks: { count: 0, vms: [] },
      soleBackups: { count: 2, vms: ['db'] },
    },
  ];
  const report = { vms: { withoutFailover: 1 }, hosts, backupGaps: [], setup: null } as unknown as SafetyReport;
  const [stranded, soleData] = formatGaps(report);
  expect(stranded).toMatch(/web1, if n1 fails: .*\n +to fix: check quorate storage status\n/);
  expect(soleData).toContain('n1: all backups of db and 1 more\n');
});

it.each([
  ['no-quorum', ['At risk', 'web can go down if another host fails']],
  ['ha-disabled', ['No failover', 'web']],
])('summarizes a VM with the reason %s while a host is down', (reason, expected) => {
  const hosts = [
    { isDown: true, staysDown: [] },
    { isDown: false, staysDown: [{ name: 'web', reason }] },
  ];
  const report = { vms: { withoutFailover: 1 }, hosts, backupGaps: [] } as unknown as SafetyReport;
  expect(summarizeGaps(report)[0]).toEqual(expected);
});
