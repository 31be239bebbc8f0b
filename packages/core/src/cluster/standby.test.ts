import { describe, expect, it } from 'vitest';
import { NO_DUTIES, type Standby } from './duties';
import { type Member, MemberSchema } from './member';
import { planStandbys, previewDemotion, whyNoStandby, withStandby } from './standby';

const NOW_MS = 10_000_000;
const member = (name: string, part: Partial<Member> = {}): Member =>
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
    ...part,
  });
const away = (name: string, forMs: number, part: Partial<Member> = {}) =>
  member(name, { phase: 'unreachable', lastContactAt: new Date(NOW_MS - forMs).toISOString(), ...part });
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
        ? [step.name, step.hasStoodBy]
        : [...('standby' in step ? [step.standby.name] : []), step.away.name]),
    ]
  );
};
const standby = member('d', { role: 'standby' });

describe('a standby', () => {
  it('gets its vote before the voter that is away loses its own', () => {
    expect(plan([away('c', 60_000), standby])).toEqual(['promote', 'd', 'c']);
    expect(plan([away('c', 60_000), member('d')])).toEqual(['replace', 'd', 'c']);
  });

  it('is not promoted for a voter whose removal was begun, and failed', () => {
    const standbys = [spare, { name: 'c', memberId: null, replacesAfterMs: null, demotedAtMs: NOW_MS - 900_000 }];
    expect(plan([away('c', 990_000), standby], { standbys })).toEqual(['remove', 'c']);
  });

  it('stays one of four voters when the other came back in between', () => {
    expect(plan([member('c'), member('d')])).toEqual(['forget', 'd', true]);
  });

  it.each([
    ['that is away for less', [away('c', 59_000), standby]],
    ['under maintenance', [away('c', 90_000, { maintenance: { until: '', reason: '', by: '' } }), standby]],
    ['while it is behind itself', [away('c', 90_000), { ...standby, lagEntries: 11 }]],
    ['while it is away itself', [away('c', 90_000), away('d', 1, { role: 'standby' })]],
  ])('replaces no voter %s', (_title, members) => {
    expect(plan(members)).toBeNull();
  });

  it('replaces nobody unless it was told to, nor for a time in which the leader did not look', () => {
    expect(plan([away('c', 90_000), standby], { standbys: [{ ...spare, replacesAfterMs: null }] })).toBeNull();
    expect(plan([away('c', 90_000), standby], { sinceMs: NOW_MS - 1_000 })).toBeNull();
  });

  it('is forgotten when its demotion came to nothing, but not while that is under way', () => {
    const demoted = (agoMs: number) => ({ standbys: [{ ...spare, memberId: null, demotedAtMs: NOW_MS - agoMs }] });
    expect(plan([away('c', 90_000), member('d')], demoted(5_000))).toBeNull();
    expect(plan([away('c', 90_000), member('d')], demoted(600_000))).toEqual(['forget', 'd', false]);
  });

  it('is neither preferred nor a witness once it is kept', () => {
    const duties = { ...NO_DUTIES, preferred: 'd', witnesses: ['d'] };
    expect(withStandby(duties, 'd', { demotedAtMs: 1 })).toMatchObject({ preferred: 'd', witnesses: ['d'] });
    expect(withStandby(duties, 'd', { memberId: 'e' })).toMatchObject({ preferred: null, witnesses: [] });
  });

  it('cannot be where an etcd would not put up with it', () => {
    expect(whyNoStandby([member('a'), member('b', { etcdVersion: null })])).toBeNull();
    expect(whyNoStandby([member('a'), member('b', { etcdVersion: '3.5.30' })])).toContain(
      'b runs 3.5.30. That version allows only one learner',
    );
    expect(whyNoStandby(Array.from({ length: 8 }, () => standby))).toContain('at most 8 standby replicas');
  });
});

it('a demotion is as safe as a removal, and says that the replica comes back', () => {
  const three = ['a', 'b', 'c'].map((name) => member(name));
  expect(previewDemotion(three, member('c')).verdict).toBe('unsafe');
  const { verdict, consequences } = previewDemotion([...three, member('d')], member('d'));
  expect([verdict, consequences]).toEqual(['safe', [expect.stringContaining('automatically rejoins as a standby')]]);
});
