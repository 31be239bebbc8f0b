import { describe, expect, it } from 'vitest';
import { createUpgradeCoordinator, type UpgradeDeps } from './coordinator';

const { signal } = new AbortController();
const options = { etcd: [], downgrade: true, snapshot: false };

/** Creates the upgrade service of a healthy cluster whose replicas run `running` and have `onDisk` installed. */
const clusterWith = (running: readonly string[], onDisk: string) => {
  const members = running.map((_, index) => ({
    id: String(index),
    name: `n${index}`,
    isVoter: true,
    isReady: true,
    isLeader: index === 0,
    lagEntries: 0,
  }));
  const fetchPrograms = async (id: string) => ({
    name: `n${id}`,
    quorate: { running: running[Number(id)], onDisk, isNew: running[Number(id)] !== onDisk, restarts: 'supervisor' },
    etcd: { running: '3.6.17', found: [] },
  });
  // The store has no write methods, so a start that is not rejected fails the test.
  return createUpgradeCoordinator({
    view: async () => ({ members, alarms: [], operations: [] }),
    fetchPrograms,
    store: { get: async () => null },
    clock: { now: () => 0 },
  } as unknown as UpgradeDeps);
};

describe('an upgrade plan', () => {
  it('accepts replicas that run 0.3.2', async () => {
    const plan = await clusterWith(['0.4.0', '0.3.2', '0.3.2'], '0.4.0').plan(options, signal);
    expect(plan.confirm).not.toBeNull();
  });

  it.each([
    ['0.3.1', '0.4.0', 'replica n2 last ran Quorate 0.3.1; upgrade every replica to 0.3.2 first'],
    ['0.3.2', '0.2.4', 'a downgrade to Quorate 0.2.4 is not supported'],
  ])('is rejected if a replica runs %s and %s is installed', async (running, onDisk, message) => {
    const upgrades = clusterWith(['0.4.0', '0.3.2', running], onDisk);
    const plan = await upgrades.plan(options, signal);
    expect(plan.confirm).toBeNull();
    expect(plan.gates).toContainEqual({ gate: 'programs', outcome: 'red', detail: message });
    const start = upgrades.start({ ...options, confirm: onDisk, by: 'admin', id: '0'.repeat(16) }, signal);
    await expect(start).rejects.toMatchObject({ code: 'UPGRADE_UNSUPPORTED', message });
  });
});
