import { describe, expect, it } from 'vitest';
import { NO_DUTIES, type Standby } from './duties';
import { type Member, MemberSchema } from './member';
import { findStandbyBlocker, planStandbys, previewDemotion, withStandby } from './standby';

const NOW_MS = 10_000_000;
const member = (name: string, overrides: Partial<Member> = {}): Member =>
  MemberSchema.parse({
    ...{
      id: name,
      name,
      peerUrls: [],
      replicaUrl: null,
      publicUrl: null,
      role: 'voter',
      isLeader: false,
      isSelf: false,
      phase: 'ready',
    },
    ...{
      etcdVersion: '3.6.1',
      quorateVersion: '0.2.5',
      raftAppliedIndex: '1',
      lagEntries: 0,
      dbSizeBytes: 1,
      lastContactAt: null,
      rttMs: 1,
      join: null,
    },
    ...overrides,
  });
const unreachable = (name: string, forMs: number, overrides: Partial<Member> = {}) =>
  member(name, { phase: 'unreachable', lastContactAt: new Date(NOW_MS - forMs).toISOString(), ...overrides });
const spare: Standby = { name: 'd', memberId: 'd', replacesAfterMs: 60_000, demotedAtMs: null };
const plan = (members: readonly Member[], { standbys = [spare], sinceMs = 0 } = {}) => {
  const step = planStandbys({
    members: [member('a'), member('b'), ...members],
    standbys,
    nowMs: NOW_MS,
    sinceMs,
    maxLagEntries: 10,
  });
  return (
    step && [
      step.kind,
      ...(step.kind === 'forget'
        ? [step.name, step.wasStandby]
        : [...('standby' in step ? [step.standby.name] : []), step.lostVoter.name]),
    ]
  );
};
const standby = member('d', { role: 'standby' });

describe('a standby', () => {
  it('is promoted before the unreachable voter is removed', () => {
    expect(plan([unreachable('c', 60_000), standby])).toEqual(['promote', 'd', 'c']);
    expect(plan([unreachable('c', 60_000), member('d')])).toEqual(['replace', 'd', 'c']);
  });

  it('is not promoted while the removal of a demoted voter is unfinished', () => {
    const standbys = [spare, { name: 'c', memberId: null, replacesAfterMs: null, demotedAtMs: NOW_MS - 900_000 }];
    expect(plan([unreachable('c', 990_000), standby], { standbys })).toEqual(['remove', 'c']);
  });

  it('remains a fourth voter if the failed voter recovers after the promotion', () => {
    expect(plan([member('c'), member('d')])).toEqual(['forget', 'd', true]);
  });

  it.each([
    ['that has been unreachable for less than the delay', [unreachable('c', 59_000), standby]],
    ['in maintenance mode', [unreachable('c', 90_000, { maintenance: { until: '', reason: '', by: '' } }), standby]],
    ['while the standby is lagging', [unreachable('c', 90_000), { ...standby, lagEntries: 11 }]],
    ['while the standby is unreachable', [unreachable('c', 90_000), unreachable('d', 1, { role: 'standby' })]],
  ])('does not replace a voter %s', (_title, members) => {
    expect(plan(members)).toBeNull();
  });

  it('replaces a voter only if configured to, and only counts downtime that the leader observed', () => {
    expect(plan([unreachable('c', 90_000), standby], { standbys: [{ ...spare, replacesAfterMs: null }] })).toBeNull();
    expect(plan([unreachable('c', 90_000), standby], { sinceMs: NOW_MS - 1_000 })).toBeNull();
  });

  it('is forgotten after a failed demotion, but not while the demotion is in progress', () => {
    const demoted = (agoMs: number) => ({ standbys: [{ ...spare, memberId: null, demotedAtMs: NOW_MS - agoMs }] });
    expect(plan([unreachable('c', 90_000), member('d')], demoted(5_000))).toBeNull();
    expect(plan([unreachable('c', 90_000), member('d')], demoted(600_000))).toEqual(['forget', 'd', false]);
  });

  it('loses its preferred or witness setting once it has joined as a standby', () => {
    const duties = { ...NO_DUTIES, preferred: 'd', witnesses: ['d'] };
    expect(withStandby(duties, 'd', { demotedAtMs: 1 })).toMatchObject({ preferred: 'd', witnesses: ['d'] });
    expect(withStandby(duties, 'd', { memberId: 'e' })).toMatchObject({ preferred: null, witnesses: [] });
  });

  it('is rejected with etcd 3.5, or when the cluster has the maximum number of standbys', () => {
    expect(findStandbyBlocker([member('a'), member('b', { etcdVersion: null })])).toBeNull();
    expect(findStandbyBlocker([member('a'), member('b', { etcdVersion: '3.5.30' })])).toContain(
      'b runs 3.5.30. That version allows only one learner',
    );
    expect(findStandbyBlocker(Array.from({ length: 8 }, () => standby))).toContain('at most 8 standby replicas');
  });
});

it('previewDemotion has the same verdict as a removal, and says that the replica rejoins', () => {
  const three = ['a', 'b', 'c'].map((name) => member(name));
  expect(previewDemotion(three, member('c')).verdict).toBe('unsafe');
  const { verdict, consequences } = previewDemotion([...three, member('d')], member('d'));
  expect([verdict, consequences]).toEqual(['safe', [expect.stringContaining('automatically rejoins as a standby')]]);
});
