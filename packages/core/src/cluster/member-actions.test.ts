import { describe, expect, it } from 'vitest';
import { previewLeadership } from './leadership';
import type { Member } from './member';
import { chooseSuccessor, MEMBER_ACTIONS, type MemberAction, memberActions } from './member-actions';

const shown = (id: string, part: Partial<Member> = {}): Member => ({
  id,
  name: `n-${id}`,
  peerUrls: [],
  replicaUrl: null,
  publicUrl: null,
  role: 'voter',
  isLeader: false,
  isSelf: false,
  phase: 'ready',
  etcdVersion: null,
  quorateVersion: null,
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: null,
  lagEntries: 0,
  dbSizeBytes: null,
  lastContactAt: null,
  rttMs: null,
  join: null,
  ...part,
});
const leader = shown('a', { isLeader: true });
const follower = shown('b');
const down = shown('c', { phase: 'unreachable' });
const learner = shown('d', { role: 'learner', phase: 'catching-up' });
const dead = shown('e', { role: 'learner', phase: 'unstarted' });
const healthy = [leader, follower, shown('c')];
const without = (members: readonly Member[]) => members.map((member) => ({ ...member, isLeader: false }));
const lost = [leader, { ...follower, phase: 'unreachable' as const }, down, learner];

const allowed = (members: readonly Member[], member: Member): MemberAction[] => {
  const actions = memberActions(members, member);
  return MEMBER_ACTIONS.filter((action) => actions[action].allowed);
};
const reasonOf = (members: readonly Member[], member: Member, action: MemberAction) =>
  memberActions(members, member)[action].reason;

describe('what may be done with a member', () => {
  const standby: Member = { ...learner, role: 'standby', phase: 'ready' };
  it.each([
    ['the leader of three may be removed', healthy, leader, ['set', 'drain', 'restart', 'remove', 'demote']],
    [
      'a follower may lead, and may be removed',
      healthy,
      follower,
      ['transfer', 'set', 'drain', 'restart', 'remove', 'demote'],
    ],
    [
      'a voter that is down may be marked, removed or demoted only',
      [leader, follower, down],
      down,
      ['set', 'drain', 'remove', 'demote'],
    ],
    [
      'a standby may get a vote, and never leads',
      [...healthy, standby],
      standby,
      ['set', 'drain', 'restart', 'promote', 'remove'],
    ],
    ['a learner that catches up may be promoted or evicted', [...healthy, learner], learner, ['promote', 'evict']],
    ['a learner that never came may be evicted only', [...healthy, dead], dead, ['evict']],
    ['without quorum nothing may be done with a voter', lost, leader, []],
    ['without quorum nothing may be done with a learner', lost, learner, []],
    ['the only voter may not be removed', [leader], leader, ['set', 'drain', 'restart']],
    ['during an election nobody is promoted', without([...healthy, learner]), learner, ['evict']],
  ] as const)('%s', (_title, members, member, expected) => {
    expect(allowed(members, member)).toEqual(expected);
  });

  it('says with every refusal why, and where something else leads to the same end, what', () => {
    expect(memberActions(healthy, follower).evict).toEqual({
      allowed: false,
      reason: 'Only learners can be evicted, and this member is a voter.',
      instead: 'Remove the member instead.',
    });
    expect(reasonOf([{ ...leader, etcdVersion: '3.5.30' }, follower], follower, 'demote')).toContain(
      'etcd 3.6 or newer',
    );
    expect(reasonOf([...healthy, learner], learner, 'demote')).toContain('learner, so it is already non-voting');
    expect(reasonOf(healthy, leader, 'transfer')).toBe('This member is already the leader.');
    expect(reasonOf([leader, follower, down], down, 'transfer')).toContain('unreachable');
    expect(reasonOf([...healthy, learner], learner, 'transfer')).toContain('Only a voter');
    expect(reasonOf([...healthy, dead], dead, 'promote')).toContain('put quorum at risk');
    expect(reasonOf(healthy, follower, 'promote')).toContain('already a voter');
    expect(reasonOf(lost, learner, 'promote')).toContain('cannot write: 2 of 3 voters are down');
    expect(reasonOf(without(healthy), follower, 'transfer')).toContain('election');
    expect(reasonOf([...healthy, learner], learner, 'remove')).toContain('learner');
    expect(reasonOf(healthy, follower, 'evict')).toContain('voter');
  });

  it('asks for force where a removal costs the tolerance, and says what it costs', () => {
    expect(memberActions(healthy, follower).remove).toMatchObject({
      allowed: true,
      needsForce: true,
      reason: expect.stringContaining('would tolerate none'),
    });
    expect(memberActions([...healthy, shown('f'), shown('g')], follower).remove).toEqual({
      allowed: true,
      needsForce: false,
      reason: null,
    });
  });
});

describe('the successor', () => {
  it('is the voter in contact that is least behind; names decide between equals', () => {
    const candidates = [
      leader,
      shown('b', { lagEntries: 9 }),
      shown('c', { lagEntries: 2 }),
      shown('f', { lagEntries: 2 }),
      learner,
      down,
    ];
    expect(chooseSuccessor(candidates)?.id).toBe('c');
    expect(chooseSuccessor([leader, shown('b', { lagEntries: null }), shown('c', { lagEntries: 70 })])?.id).toBe('c');
  });

  it('is nobody where no other voter is in contact', () => {
    expect(chooseSuccessor([leader, down, learner])).toBeNull();
  });
});

describe('a preview of a hand-over', () => {
  it('names the leader, the successor, everybody who could, and what stays as it is', () => {
    const preview = previewLeadership([leader, shown('b', { lagEntries: 3 }), down], null);
    expect(preview).toMatchObject({
      leader: { id: 'a' },
      successor: { id: 'b', name: 'n-b' },
      reason: null,
      quorum: { voters: 3, toleranceNow: 0 },
    });
    expect(preview.candidates).toEqual([
      { id: 'b', name: 'n-b', lagEntries: 3, reason: null },
      { id: 'c', name: 'n-c', lagEntries: 0, reason: expect.stringContaining('unreachable') },
    ]);
    expect(preview.consequences.join(' ')).toMatch(
      /transferred from n-a to n-b.*3 log entries behind.*does not survive another failure/,
    );
  });

  it.each([
    ['to the leader itself', healthy, 'a', 'This member is already the leader.'],
    ['to a learner', [...healthy, learner], 'd', 'Only a voter'],
    ['without a second voter', [leader], null, 'no other voter'],
    ['while the other voters are down', [leader, down], null, 'No other voter is reachable.'],
    ['without quorum', lost, 'b', 'unreachable'],
  ] as const)('%s says why not, and promises nothing', (_title, members, to, why) => {
    expect(previewLeadership(members, to)).toMatchObject({
      successor: null,
      reason: expect.stringContaining(why),
      consequences: [],
    });
  });

  it('during an election knows no leader', () => {
    expect(previewLeadership(without(healthy), null)).toMatchObject({
      leader: null,
      successor: null,
      reason: expect.stringContaining('election'),
    });
  });

  it('to nobody is MEMBER_NOT_FOUND', () => {
    expect(() => previewLeadership(healthy, 'ff')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });
});

describe('while voters are slow', () => {
  const slow = (id: string, part: Partial<Member> = {}) => shown(id, { phase: 'slow', ...part });

  it('allows what does not endanger the quorum', () => {
    const learner = shown('d', { role: 'learner', phase: 'stalled' });
    const members = [leader, slow('b'), slow('c'), learner];
    expect(memberActions(members, slow('b'))).toMatchObject({ set: { allowed: true }, drain: { allowed: true } });
    expect(memberActions(members, learner).evict).toMatchObject({ allowed: true, needsForce: false });
  });

  it('is as careful with removals and restarts as if they were down, without calling them down', () => {
    const reason = expect.stringMatching(/respond(ing)? slowly/);
    expect(memberActions([leader, slow('b'), slow('c')], leader).remove).toMatchObject({ allowed: false, reason });
    expect(memberActions([leader, follower, slow('c')], follower).restart).toMatchObject({ needsForce: true, reason });
    expect(memberActions([leader, follower, shown('c'), shown('d'), slow('e')], follower).remove).toMatchObject({
      needsForce: true,
      reason,
    });
  });

  it('does not take a slow voter for one that is lost anyway', () => {
    expect(memberActions([leader, follower, slow('c')], slow('c')).remove).toMatchObject({ needsForce: true });
  });
});
