import { describe, expect, it } from 'vitest';
import type { EtcdData } from './etcd-change';
import {
  evaluateGates,
  findGateFailure,
  planUpgrade,
  type Upgrade,
  type UpgradeView,
  type UpgradingMember,
} from './upgrade';

const member = (name: string, etcd: string, overrides: Partial<UpgradingMember> = {}): UpgradingMember => ({
  id: name.replace('n', '6e3'),
  name,
  isVoter: true,
  isReady: true,
  isLeader: name === 'n1',
  lagEntries: 0,
  programs: { etcd, etcdData: null, quorate: '0.1.1', isQuorateNew: false, restarts: 'exec', failed: null },
  ...overrides,
});
const upgrade = (overrides: Partial<Upgrade> = {}): Upgrade => ({
  v: 1,
  id: '00112233445566aa',
  rounds: [{ program: 'etcd', version: '3.6.17', isDowngrade: false }],
  round: 0,
  roundAtMs: 0,
  etcdFiles: [],
  restartingId: null,
  snapshot: { jobId: 'j', name: 's.db', isVerified: true },
  held: null,
  attempt: 1,
  startedAtMs: 0,
  startedBy: 'ada',
  endedAtMs: null,
  ...overrides,
});
const plan = (members: readonly UpgradingMember[], overrides: Partial<Upgrade> = {}, view: Partial<UpgradeView> = {}) =>
  planUpgrade({ upgrade: upgrade(overrides), members, alarms: [], operations: [], ...view });
const oldMembers = [member('n1', '3.5.36'), member('n2', '3.5.36'), member('n3', '3.5.36')];

describe('planUpgrade', () => {
  it('takes a snapshot before any replica restarts', () => {
    expect(plan(oldMembers, { snapshot: { jobId: null, name: null, isVerified: false } })).toEqual({
      kind: 'snapshot',
    });
    expect(plan(oldMembers, { snapshot: null })).toMatchObject({ kind: 'restart' });
  });

  it('restarts the followers one at a time, then the leader, then starts the next round', () => {
    expect(plan(oldMembers)).toMatchObject({ kind: 'restart', to: '6e32' });
    const second = [member('n1', '3.5.36'), member('n2', '3.6.17'), member('n3', '3.5.36')];
    expect(plan(second, { restartingId: '6e32' })).toMatchObject({ kind: 'restart', to: '6e33' });
    const last = [member('n1', '3.5.36'), member('n2', '3.6.17'), member('n3', '3.6.17')];
    expect(plan(last, { restartingId: '6e33' })).toMatchObject({ kind: 'restart', to: '6e31' });
    expect(
      plan([member('n1', '3.6.17'), member('n2', '3.6.17'), member('n3', '3.6.17')], { restartingId: '6e31' }),
    ).toEqual({
      kind: 'next-round',
    });
  });

  it('restarts no replica and ends no round until the agent of the restarted replica has connected', () => {
    const restarted = member('n2', '3.6.17', { awaitsAgent: true });
    for (const etcd of ['3.5.36', '3.6.17'])
      expect(plan([member('n1', etcd), restarted, member('n3', etcd)], { restartingId: '6e32' })).toEqual({
        kind: 'wait',
        reason: 'the node agent is not ready on n2; restarts are paused',
      });
  });

  it('waits until the restarting replica is ready again', () => {
    const restarting = [
      member('n1', '3.5.36'),
      member('n2', '3.5.36', { isReady: false, programs: null }),
      member('n3', '3.5.36'),
    ];
    expect(plan(restarting, { restartingId: '6e32' })).toEqual({
      kind: 'wait',
      reason: 'n2 is restarting with etcd 3.6.17',
    });
    const starting = [member('n1', '3.5.36'), member('n2', '3.6.17', { isReady: false }), member('n3', '3.5.36')];
    expect(plan(starting, { restartingId: '6e32' })).toMatchObject({ kind: 'wait' });
  });

  it('pauses if the new version failed to start, until the upgrade is resumed', () => {
    const failed = { attempt: '00112233445566aa.1', version: '3.6.17', reason: 'too many learners' };
    const rolledBack = [
      member('n1', '3.5.36'),
      member('n2', '3.5.36', {
        programs: { etcd: '3.5.36', etcdData: null, quorate: '0.1.1', isQuorateNew: false, restarts: 'exec', failed },
      }),
      member('n3', '3.5.36'),
    ];
    expect(plan(rolledBack, { restartingId: '6e32' })).toEqual({
      kind: 'hold',
      reason: 'etcd 3.6.17 failed to start on n2 (too many learners), so the replica was rolled back to 3.5.36',
    });
    expect(plan(rolledBack, { attempt: 2 })).toMatchObject({ kind: 'restart', to: '6e32' });
  });

  it('waits while the databases contain stale member records', () => {
    const flaws = [{ id: '6e39', flaw: 'removed' as const }];
    const etcdData = { clusterVersion: '3.5', storageVersion: null, downgradeTo: null, flaws };
    const flawed = oldMembers.map(
      (oldMember): UpgradingMember => ({
        ...oldMember,
        programs: { etcd: '3.5.36', etcdData, quorate: '0.1.1', isQuorateNew: false, restarts: 'exec', failed: null },
      }),
    );
    expect(plan(flawed)).toMatchObject({ kind: 'wait', reason: expect.stringContaining('the removed member 6e39') });
  });

  it('downgrades the cluster version before any replica runs an older etcd', () => {
    const withEtcdData = (data: Partial<EtcdData>) =>
      oldMembers.map((oldMember): UpgradingMember => {
        const etcdData = { clusterVersion: '3.6', storageVersion: '3.6', downgradeTo: null, flaws: [], ...data };
        return {
          ...oldMember,
          programs: {
            etcd: '3.6.17',
            etcdData,
            quorate: '0.1.1',
            isQuorateNew: false,
            restarts: 'exec',
            failed: null,
          },
        };
      });
    const downgrade = { rounds: [{ program: 'etcd' as const, version: '3.5.36', isDowngrade: true }] };
    expect(plan(withEtcdData({}), downgrade)).toEqual({ kind: 'downgrade', to: '3.5' });
    // Directly after an upgrade, etcd has not raised the cluster version yet, but it will unless a member is older.
    const justUpgraded = withEtcdData({ clusterVersion: '3.5', storageVersion: null });
    expect(plan(justUpgraded, downgrade)).toMatchObject({ kind: 'wait' });
    expect(plan([...justUpgraded, member('n4', '3.5.36')], downgrade)).toMatchObject({ kind: 'restart' });
    expect(plan(withEtcdData({ downgradeTo: '3.5' }), downgrade)).toMatchObject({ kind: 'wait' });
    expect(
      plan(withEtcdData({ downgradeTo: '3.5', clusterVersion: '3.5', storageVersion: '3.5' }), downgrade),
    ).toMatchObject({
      kind: 'restart',
      to: '6e32',
    });
  });

  it('does nothing while paused or after the upgrade has finished', () => {
    expect(plan(oldMembers, { held: { by: 'ada', reason: 'paused by ada', atMs: 0 } })).toEqual({
      kind: 'wait',
      reason: 'paused by ada',
    });
    expect(plan(oldMembers, { endedAtMs: 5 })).toEqual({ kind: 'done' });
  });
});

describe('evaluateGates', () => {
  const failedGate = (members: readonly UpgradingMember[], view: Partial<UpgradeView> = {}) =>
    findGateFailure(evaluateGates({ members, alarms: [], operations: [], ...view }));

  it('distinguishes a slow replica from an unreachable replica', () => {
    const slow = member('n4', '3.5.36', { isReady: false, isSlow: true });
    expect(failedGate([...oldMembers, slow])).toBe('n4 is responding slowly');
    expect(failedGate([...oldMembers, slow, member('n5', '3.5.36', { isReady: false })])).toBe('n5 is unreachable');
  });

  it('blocks restarts while any gate fails', () => {
    expect(failedGate(oldMembers)).toBeNull();
    expect(failedGate([...oldMembers.slice(1), member('n1', '3.5.36', { isReady: false })])).toBe('n1 is unreachable');
    expect(failedGate([...oldMembers, member('n4', '3.5.36', { isVoter: false })])).toBe('n4 is joining');
    expect(failedGate([...oldMembers.slice(1), member('n1', '3.5.36', { lagEntries: 50_000 })])).toBe(
      'n1 is behind the leader',
    );
    expect(failedGate(oldMembers, { alarms: ['The database is full.'] })).toBe('The database is full.');
    expect(failedGate(oldMembers, { operations: ['A restore is under way.'] })).toBe('A restore is under way.');
  });

  it('warns about downtime in a cluster of one or two replicas, but allows the upgrade', () => {
    expect(failedGate(oldMembers.slice(0, 1))).toBeNull();
    expect(evaluateGates({ members: oldMembers.slice(0, 2), alarms: [], operations: [] })).toContainEqual({
      gate: 'tolerance',
      outcome: 'warning',
      detail: 'with two replicas, writes stop for a few seconds during each restart',
    });
  });
});
