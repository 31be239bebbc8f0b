import { describe, expect, it } from 'vitest';
import type { EtcdData } from './etcd-change';
import { judgeGates, planUpgrade, redOf, type Upgrade, type UpgradeView, type UpgradingMember } from './upgrade';

const member = (name: string, etcd: string, part: Partial<UpgradingMember> = {}): UpgradingMember => ({
  id: name.replace('n', '6e3'),
  name,
  isVoter: true,
  isReady: true,
  isLeader: name === 'n1',
  lagEntries: 0,
  programs: { etcd, etcdData: null, quorate: '0.1.1', isQuorateNew: false, restarts: 'itself', failed: null },
  ...part,
});
const upgrade = (part: Partial<Upgrade> = {}): Upgrade => ({
  v: 1,
  id: '00112233445566aa',
  rounds: [{ program: 'etcd', version: '3.6.17', isDowngrade: false }],
  round: 0,
  roundAtMs: 0,
  etcdFiles: [],
  turn: null,
  snapshot: { jobId: 'j', name: 's.db', isVerified: true },
  held: null,
  attempt: 1,
  startedAtMs: 0,
  startedBy: 'ada',
  endedAtMs: null,
  ...part,
});
const plan = (members: readonly UpgradingMember[], part: Partial<Upgrade> = {}, view: Partial<UpgradeView> = {}) =>
  planUpgrade({ upgrade: upgrade(part), members, alarms: [], operations: [], ...view });
const old = [member('n1', '3.5.36'), member('n2', '3.5.36'), member('n3', '3.5.36')];

describe('the next step of an upgrade', () => {
  it('is the snapshot, before anybody restarts', () => {
    expect(plan(old, { snapshot: { jobId: null, name: null, isVerified: false } })).toEqual({ kind: 'snapshot' });
    expect(plan(old, { snapshot: null })).toMatchObject({ kind: 'turn' });
  });

  it('is the followers one by one, then the leader, then the next round', () => {
    expect(plan(old)).toMatchObject({ kind: 'turn', to: '6e32' });
    const second = [member('n1', '3.5.36'), member('n2', '3.6.17'), member('n3', '3.5.36')];
    expect(plan(second, { turn: '6e32' })).toMatchObject({ kind: 'turn', to: '6e33' });
    const last = [member('n1', '3.5.36'), member('n2', '3.6.17'), member('n3', '3.6.17')];
    expect(plan(last, { turn: '6e33' })).toMatchObject({ kind: 'turn', to: '6e31' });
    expect(plan([member('n1', '3.6.17'), member('n2', '3.6.17'), member('n3', '3.6.17')], { turn: '6e31' })).toEqual({
      kind: 'next-round',
    });
  });

  it('waits while somebody restarts, and until that one is back', () => {
    const away = [
      member('n1', '3.5.36'),
      member('n2', '3.5.36', { isReady: false, programs: null }),
      member('n3', '3.5.36'),
    ];
    expect(plan(away, { turn: '6e32' })).toEqual({ kind: 'wait', why: 'n2 is restarting with etcd 3.6.17' });
    const starting = [member('n1', '3.5.36'), member('n2', '3.6.17', { isReady: false }), member('n3', '3.5.36')];
    expect(plan(starting, { turn: '6e32' })).toMatchObject({ kind: 'wait' });
  });

  it('is to stop where the new one did not come up, until somebody lets it try again', () => {
    const failed = { attempt: '00112233445566aa.1', version: '3.6.17', why: 'too many learners' };
    const back = [
      member('n1', '3.5.36'),
      member('n2', '3.5.36', {
        programs: { etcd: '3.5.36', etcdData: null, quorate: '0.1.1', isQuorateNew: false, restarts: 'itself', failed },
      }),
      member('n3', '3.5.36'),
    ];
    expect(plan(back, { turn: '6e32' })).toEqual({
      kind: 'hold',
      why: 'etcd 3.6.17 failed to start on n2 (too many learners), so the replica was rolled back to 3.5.36',
    });
    expect(plan(back, { attempt: 2 })).toMatchObject({ kind: 'turn', to: '6e32' });
  });

  it('waits while the databases still say what the next etcd would misunderstand', () => {
    const flaws = [{ id: '6e39', flaw: 'removed' as const }];
    const etcdData = { clusterVersion: '3.5', storageVersion: null, downgradeTo: null, flaws };
    const flawed = old.map(
      (one): UpgradingMember => ({
        ...one,
        programs: { etcd: '3.5.36', etcdData, quorate: '0.1.1', isQuorateNew: false, restarts: 'itself', failed: null },
      }),
    );
    expect(plan(flawed)).toMatchObject({ kind: 'wait', why: expect.stringContaining('the removed member 6e39') });
  });

  it('leads the cluster back before anybody runs an older etcd', () => {
    const on = (data: Partial<EtcdData>) =>
      old.map((one): UpgradingMember => {
        const etcdData = { clusterVersion: '3.6', storageVersion: '3.6', downgradeTo: null, flaws: [], ...data };
        return {
          ...one,
          programs: {
            etcd: '3.6.17',
            etcdData,
            quorate: '0.1.1',
            isQuorateNew: false,
            restarts: 'itself',
            failed: null,
          },
        };
      });
    const down = { rounds: [{ program: 'etcd' as const, version: '3.5.36', isDowngrade: true }] };
    expect(plan(on({}), down)).toEqual({ kind: 'lead-back', to: '3.5' });
    expect(plan(on({ downgradeTo: '3.5' }), down)).toMatchObject({ kind: 'wait' });
    expect(plan(on({ downgradeTo: '3.5', clusterVersion: '3.5', storageVersion: '3.5' }), down)).toMatchObject({
      kind: 'turn',
      to: '6e32',
    });
  });

  it('is nothing while it is held, and when it is over', () => {
    expect(plan(old, { held: { by: 'ada', why: 'paused by ada', atMs: 0 } })).toEqual({
      kind: 'wait',
      why: 'paused by ada',
    });
    expect(plan(old, { endedAtMs: 5 })).toEqual({ kind: 'over' });
  });
});

describe('gates', () => {
  const red = (members: readonly UpgradingMember[], view: Partial<UpgradeView> = {}) =>
    redOf(judgeGates({ members, alarms: [], operations: [], ...view }));

  it('let nobody restart while anything is wrong', () => {
    expect(red(old)).toBeNull();
    expect(red([...old.slice(1), member('n1', '3.5.36', { isReady: false })])).toBe('n1 is unreachable');
    expect(red([...old, member('n4', '3.5.36', { isVoter: false })])).toBe('n4 is joining');
    expect(red([...old.slice(1), member('n1', '3.5.36', { lagEntries: 50_000 })])).toBe('n1 is behind the leader');
    expect(red(old, { alarms: ['The database is full.'] })).toBe('The database is full.');
    expect(red(old, { operations: ['A restore is under way.'] })).toBe('A restore is under way.');
  });

  it('say that a cluster of one or two stops for a moment, and let it', () => {
    expect(red(old.slice(0, 1))).toBeNull();
    expect(judgeGates({ members: old.slice(0, 2), alarms: [], operations: [] })).toContainEqual({
      gate: 'tolerance',
      outcome: 'warning',
      detail: 'with two replicas, writes stop for a few seconds during each restart',
    });
  });
});
