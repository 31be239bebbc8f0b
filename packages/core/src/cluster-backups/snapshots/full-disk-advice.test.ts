import { describe, expect, it } from 'vitest';
import { adviseOnFullDisk } from './full-disk-advice';

const retention = { newest: 30, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const disk = {
  host: 'n1',
  deletedBytes: 0,
  hasRecoveryPeriod: false,
  sizesBytes: [10, 10, 10, 10, 10],
  missingBytes: 15,
  retention,
  setIn: {},
};

const advise = (facts: Parameters<typeof adviseOnFullDisk>[0]): string => String(adviseOnFullDisk(facts));

describe('advice for a full backup disk', () => {
  it('names the command and a retention that leaves space for the next backup', () => {
    expect(advise(disk)).toBe(
      'The disk has space for only 3 retained backups plus the next backup, but retention is 30. Enlarge the disk, or run "quorate cluster backup policy set --retention 3".',
    );
  });

  it('names the file and line when the configuration overrides the policy', () => {
    const advice = advise({ ...disk, setIn: { retention: '/etc/quorate/quorate.yaml:12' } });
    expect(advice).toContain('set workers.backup.retention to 3 in /etc/quorate/quorate.yaml:12 and restart quorated');
    expect(advice).not.toContain('policy set');
  });

  it('leads with the purge if deleted backups hold enough space', () => {
    const advice = advise({ ...disk, sizesBytes: [10], deletedBytes: 40, hasRecoveryPeriod: true });
    expect(advice).toMatch(/^Deleted backups still use 40 B\. .*"quorated backup purge --cluster" as root on n1/);
  });

  it('counts deleted backups, and ends with the purge, because a lower retention alone frees nothing', () => {
    const advice = advise({ ...disk, missingBytes: 45, deletedBytes: 30, hasRecoveryPeriod: true });
    expect(advice).toMatch(/--retention 3", and then run "quorated backup purge --cluster"/);
  });

  it('names the tiers that keep older backups', () => {
    expect(advise({ ...disk, retention: { ...retention, newest: 2, daily: 14 } })).toContain(
      '--retention 2 --keep-daily 0',
    );
  });

  it('advises another directory when deleting backups cannot help', () => {
    expect(advise({ ...disk, missingBytes: 45 })).toContain('"quorate cluster backup policy set --dir DIR"');
    expect(advise({ ...disk, sizesBytes: [] })).toContain('would not free enough space');
  });

  it('carries the change of the policy as a step', () => {
    expect(adviseOnFullDisk(disk)).toMatchObject({ steps: [{ action: 'edit-cluster-backup-policy' }] });
  });
});
