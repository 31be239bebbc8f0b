import { describe, expect, it } from 'vitest';
import { createUpgradeCoordinator, type UpgradeDeps } from './coordinator';

const { signal } = new AbortController();
const options = { etcd: [], downgrade: true, snapshot: false };
const SLOW = { isReady: false, isSlow: true };

/**
 * Creates the upgrade service of a cluster whose replicas run `running` and have `onDisk` installed. The replica n1 is
 * slow for the first `slowMs` of simulated time.
 */
const clusterWith = (running: readonly string[], onDisk: string, slowMs = 0) => {
  let nowMs = 0;
  const members = running.map((_, index) => ({
    id: String(index),
    name: `n${index}`,
    isVoter: true,
    isReady: true,
    isLeader: index === 0,
    lagEntries: 0,
  }));
  const getMembers = () =>
    members.map((member) => (member.id === '1' && nowMs < slowMs ? { ...member, ...SLOW } : member));
  const fetchPrograms = async (id: string) => ({
    name: `n${id}`,
    quorate: { running: running[Number(id)], onDisk, isNew: running[Number(id)] !== onDisk, restarts: 'supervisor' },
    etcd: { running: '3.6.17', found: [] },
  });
  // The store has no write methods, so a start that is not rejected fails the test.
  return createUpgradeCoordinator({
    view: async () => ({ members: getMembers(), alarms: [], operations: [] }),
    fetchPrograms,
    store: { get: async () => null },
    clock: {
      now: () => nowMs,
      sleep: async (ms: number) => {
        nowMs += ms;
      },
    },
  } as unknown as UpgradeDeps);
};

describe('an upgrade plan', () => {
  it('accepts replicas that run different supported versions', async () => {
    const plan = await clusterWith(['0.6.0', '0.5.0', '0.5.0'], '0.6.0').plan(options, signal);
    expect(plan.confirm).not.toBeNull();
  });

  it('waits for a replica that is slow for several seconds', async () => {
    const plan = await clusterWith(['0.5.0', '0.5.0', '0.5.0'], '0.6.0', 10_000).plan(options, signal);
    expect(plan.confirm).not.toBeNull();
  });

  it('is rejected if a replica stays slow, and does not call that replica unreachable', async () => {
    const plan = await clusterWith(['0.5.0', '0.5.0', '0.5.0'], '0.6.0', 60_000).plan(options, signal);
    expect(plan.confirm).toBeNull();
    expect(plan.gates).toContainEqual({ gate: 'members', outcome: 'failed', detail: 'n1 is responding slowly' });
  });

  it.each([
    ['0.4.0', '0.6.0', 'replica n2 runs Quorate 0.4.0'],
    ['0.5.0', '0.4.0', 'the hosts have installed Quorate 0.4.0'],
  ])('is rejected if a replica runs %s and %s is installed', async (running, onDisk, problem) => {
    const message = `${problem}, but this release supports only Quorate 0.5 and newer`;
    const upgrades = clusterWith(['0.6.0', '0.5.0', running], onDisk);
    const plan = await upgrades.plan(options, signal);
    expect(plan.confirm).toBeNull();
    expect(plan.gates).toContainEqual({ gate: 'programs', outcome: 'failed', detail: message });
    const start = upgrades.start({ ...options, confirm: onDisk, by: 'admin', id: '0'.repeat(16) }, signal);
    await expect(start).rejects.toMatchObject({ code: 'UPGRADE_UNSUPPORTED', message });
  });
});
