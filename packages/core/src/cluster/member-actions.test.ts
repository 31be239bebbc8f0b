import { describe, expect, it } from 'vitest';
import { previewLeadership } from './leadership';
import type { Member } from './member';
import { chooseSuccessor, MEMBER_ACTIONS, type MemberAction, memberActions } from './member-actions';

const createMember = (id: string, overrides: Partial<Member> = {}): Member => ({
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
  ...overrides,
});
const leader = createMember('a', { isLeader: true });
const follower = createMember('b');
const down = createMember('c', { phase: 'unreachable' });
const learner = createMember('d', { role: 'learner', phase: 'catching-up' });
const unstarted = createMember('e', { role: 'learner', phase: 'unstarted' });
const healthy = [leader, follower, createMember('c')];
const withoutLeader = (members: readonly Member[]) => members.map((member) => ({ ...member, isLeader: false }));
const withoutQuorum = [leader, { ...follower, phase: 'unreachable' as const }, down, learner];

const allowed = (members: readonly Member[], member: Member): MemberAction[] => {
  const actions = memberActions(members, member);
  return MEMBER_ACTIONS.filter((action) => actions[action].allowed);
};
const getReason = (members: readonly Member[], member: Member, action: MemberAction) =>
  memberActions(members, member)[action].reason;

describe('memberActions', () => {
  const standby: Member = { ...learner, role: 'standby', phase: 'ready' };
  it.each([
    ['the leader of three may be removed', healthy, leader, ['set', 'drain', 'restart', 'remove', 'demote']],
    [
      'a follower may become the leader, and may be removed',
      healthy,
      follower,
      ['transfer', 'set', 'drain', 'restart', 'remove', 'demote'],
    ],
    [
      'a voter that is down may only be configured, drained, removed or demoted',
      [leader, follower, down],
      down,
      ['set', 'drain', 'remove', 'demote'],
    ],
    [
      'a standby may be promoted, but may not become the leader',
      [...healthy, standby],
      standby,
      ['set', 'drain', 'restart', 'promote', 'remove'],
    ],
    ['a learner that catches up may be promoted or evicted', [...healthy, learner], learner, ['promote', 'evict']],
    ['a learner that never started may only be evicted', [...healthy, unstarted], unstarted, ['evict']],
    ['without quorum nothing may be done with a voter', withoutQuorum, leader, []],
    ['without quorum nothing may be done with a learner', withoutQuorum, learner, []],
    ['the only voter may not be removed', [leader], leader, ['set', 'drain', 'restart']],
    ['a learner may not be promoted during an election', withoutLeader([...healthy, learner]), learner, ['evict']],
  ] as const)('%s', (_title, members, member, expected) => {
    expect(allowed(members, member)).toEqual(expected);
  });

  it('gives a reason for every rejected action, and an alternative if there is one', () => {
    expect(memberActions(healthy, follower).evict).toEqual({
      allowed: false,
      reason: 'Only learners can be evicted, and this member is a voter.',
      alternative: 'Remove the member instead.',
    });
    expect(getReason([{ ...leader, etcdVersion: '3.5.30' }, follower], follower, 'demote')).toContain(
      'etcd 3.6 or newer',
    );
    expect(getReason([...healthy, learner], learner, 'demote')).toContain('learner, so it is already non-voting');
    expect(getReason(healthy, leader, 'transfer')).toBe('This member is already the leader.');
    expect(getReason([leader, follower, down], down, 'transfer')).toContain('unreachable');
    expect(getReason([...healthy, learner], learner, 'transfer')).toContain('Only a voter');
    expect(getReason([...healthy, unstarted], unstarted, 'promote')).toContain('put quorum at risk');
    expect(getReason(healthy, follower, 'promote')).toContain('already a voter');
    expect(getReason(withoutQuorum, learner, 'promote')).toContain('cannot write: 2 of 3 voters are down');
    expect(getReason(withoutLeader(healthy), follower, 'transfer')).toContain('election');
    expect(getReason([...healthy, learner], learner, 'remove')).toContain('learner');
    expect(getReason(healthy, follower, 'evict')).toContain('voter');
  });

  it('requires force for a removal that leaves no failure tolerance, and explains why', () => {
    expect(memberActions(healthy, follower).remove).toMatchObject({
      allowed: true,
      needsForce: true,
      reason: expect.stringContaining('would tolerate none'),
    });
    expect(memberActions([...healthy, createMember('f'), createMember('g')], follower).remove).toEqual({
      allowed: true,
      needsForce: false,
      reason: null,
    });
  });
});

describe('chooseSuccessor', () => {
  it('chooses the reachable voter with the least lag, and breaks ties by name', () => {
    const candidates = [
      leader,
      createMember('b', { lagEntries: 9 }),
      createMember('c', { lagEntries: 2 }),
      createMember('f', { lagEntries: 2 }),
      learner,
      down,
    ];
    expect(chooseSuccessor(candidates)?.id).toBe('c');
    expect(
      chooseSuccessor([leader, createMember('b', { lagEntries: null }), createMember('c', { lagEntries: 70 })])?.id,
    ).toBe('c');
  });

  it('returns null if no other voter is reachable', () => {
    expect(chooseSuccessor([leader, down, learner])).toBeNull();
  });
});

describe('previewLeadership', () => {
  it('lists the leader, the successor, the candidates and the consequences', () => {
    const preview = previewLeadership([leader, createMember('b', { lagEntries: 3 }), down], null);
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
    ['without quorum', withoutQuorum, 'b', 'unreachable'],
  ] as const)('rejects a transfer %s with a reason and no consequences', (_title, members, to, expectedReason) => {
    expect(previewLeadership(members, to)).toMatchObject({
      successor: null,
      reason: expect.stringContaining(expectedReason),
      consequences: [],
    });
  });

  it('reports no leader during an election', () => {
    expect(previewLeadership(withoutLeader(healthy), null)).toMatchObject({
      leader: null,
      successor: null,
      reason: expect.stringContaining('election'),
    });
  });

  it('throws MEMBER_NOT_FOUND for an unknown member', () => {
    expect(() => previewLeadership(healthy, 'ff')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });
});

describe('memberActions with slow voters', () => {
  const slow = (id: string, overrides: Partial<Member> = {}) => createMember(id, { phase: 'slow', ...overrides });

  it('allows actions that do not put quorum at risk', () => {
    const learner = createMember('d', { role: 'learner', phase: 'stalled' });
    const members = [leader, slow('b'), slow('c'), learner];
    expect(memberActions(members, slow('b'))).toMatchObject({ set: { allowed: true }, drain: { allowed: true } });
    expect(memberActions(members, learner).evict).toMatchObject({ allowed: true, needsForce: false });
  });

  it('treats slow voters as down for removals and restarts, but describes them as slow', () => {
    const reason = expect.stringMatching(/respond(ing)? slowly/);
    expect(memberActions([leader, slow('b'), slow('c')], leader).remove).toMatchObject({ allowed: false, reason });
    expect(memberActions([leader, follower, slow('c')], follower).restart).toMatchObject({ needsForce: true, reason });
    expect(
      memberActions([leader, follower, createMember('c'), createMember('d'), slow('e')], follower).remove,
    ).toMatchObject({
      needsForce: true,
      reason,
    });
  });

  it('requires force to remove a slow voter, unlike a voter that is down', () => {
    expect(memberActions([leader, follower, slow('c')], slow('c')).remove).toMatchObject({ needsForce: true });
  });
});
