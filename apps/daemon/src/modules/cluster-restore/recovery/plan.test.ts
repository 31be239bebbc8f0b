// Tests the plan for a quorum recovery, from the view of n1 in a cluster of five voters. A "survivor" is a voter whose
// data is still available.

import { describe, expect, it } from 'vitest';
import { assertPlanAccepted, buildRecoveryPlan, findPeersToStop, listMembers } from './plan';
import { makePeer, makeReport, makeRunningPeer, makeSurvey } from './testing/fake-survivors';

describe('the state of the other members', () => {
  it('lists every member, starting with this one, and omits the replica URLs', () => {
    const { members } = listMembers(makeSurvey([makeRunningPeer('n2')]));
    expect(members.map(({ name, isSelf, report }) => [name, isSelf, report?.lastIndex ?? null])).toEqual([
      ['n1', true, '100'],
      ['n2', false, '100'],
      ['n3', false, null],
      ['n4', false, null],
      ['n5', false, null],
    ]);
    expect(members[1]).not.toHaveProperty('replicaUrl');
  });

  it.each([
    ['runs and agrees', makeRunningPeer('n2'), ['n2']],
    ['sees a quorum', makeRunningPeer('n2', { rejection: 'there is a quorum' }), []],
    ['only has an open port', makePeer('n2', { reachableAddresses: ['https://n2:2380'] }), []],
    [
      'is of another generation',
      makeRunningPeer('n2', { report: makeReport('n2', { generation: 2 }), generation: 2 }),
      [],
    ],
    ['is of another cluster', makeRunningPeer('n2', { report: makeReport('n2', { clusterId: 'f'.repeat(16) }) }), []],
  ])('decides whether to stop a member that %s', (_title, other, expected) => {
    expect(findPeersToStop(makeSurvey([other])).map(({ name }) => name)).toEqual(expected);
  });
});

describe('buildRecoveryPlan', () => {
  it('warns about a pause of VMs without blocking the recovery', () => {
    const pauseWarning = 'the recovery can pause 1 running VM';
    expect(buildRecoveryPlan({ ...makeSurvey(), pauseWarning })).toMatchObject({ pauseWarning, blockers: [] });
  });

  it('has no blockers if all other members are down', () => {
    expect(buildRecoveryPlan(makeSurvey())).toMatchObject({
      blockers: [],
      replicasToStop: [],
      missing: ['n2', 'n3', 'n4', 'n5'],
      confirmation: 'n1-g2',
    });
  });

  it('counts members that agree to stop as survivors instead of blockers', () => {
    const plan = buildRecoveryPlan(makeSurvey([makeRunningPeer('n2')]));
    expect(plan).toMatchObject({ blockers: [], replicasToStop: ['n2'], missing: ['n3', 'n4', 'n5'] });
    expect(plan.survivors.map(({ memberName }) => memberName)).toEqual(['n1', 'n2']);
  });

  it('is blocked by a member that responds but does not agree to stop', () => {
    const { blockers } = buildRecoveryPlan(makeSurvey([makeRunningPeer('n2', { rejection: 'there is a quorum' })]));
    expect(blockers).toEqual([
      expect.objectContaining({ detail: expect.stringContaining('n2 is still responding at'), verdict: 'fail' }),
    ]);
  });

  it('reports a member with a newer log, even if that member agrees to stop', () => {
    const { blockers, mostRecent } = buildRecoveryPlan(
      makeSurvey([makeRunningPeer('n2', { report: makeReport('n2', { lastIndex: '140' }) })]),
    );
    expect(mostRecent).toBe('n2');
    expect(blockers).toEqual([
      expect.objectContaining({ detail: expect.stringContaining('n2 has a more recent Raft log'), verdict: 'warn' }),
    ]);
  });
});

describe('assertPlanAccepted', () => {
  const planWithNewerPeer = buildRecoveryPlan(
    makeSurvey([makeRunningPeer('n2', { report: makeReport('n2', { lastIndex: '140' }) })]),
  );

  it('requires the confirmation text of this plan', () => {
    const plan = buildRecoveryPlan(makeSurvey());
    assertPlanAccepted(plan, { confirm: ' n1-g2 ', acceptLoss: false });
    expect(() => assertPlanAccepted(plan, { confirm: 'n1-g3', acceptLoss: false })).toThrow(
      expect.objectContaining({ code: 'CONFIRMATION_REQUIRED', hint: expect.stringContaining('"n1-g2"') }),
    );
    expect(() => assertPlanAccepted(plan, { confirm: '', acceptLoss: false })).toThrow(
      expect.objectContaining({ message: 'this operation requires confirmation' }),
    );
  });

  it('requires acceptLoss if data would be lost, and says so in the hint', () => {
    assertPlanAccepted(planWithNewerPeer, { confirm: 'n1-g2', acceptLoss: true });
    expect(() => assertPlanAccepted(planWithNewerPeer, { confirm: 'n1-g2', acceptLoss: false })).toThrow(
      expect.objectContaining({ code: 'RECOVERY_REFUSED', hint: expect.stringContaining('acceptLoss') }),
    );
  });

  it('rejects a member that still responds, even with acceptLoss', () => {
    const plan = buildRecoveryPlan(makeSurvey([makePeer('n2', { reachableAddresses: ['https://n2:2380'] })]));
    expect(() => assertPlanAccepted(plan, { confirm: 'n1-g2', acceptLoss: true })).toThrow(
      expect.objectContaining({ code: 'RECOVERY_REFUSED', message: expect.stringContaining('n2 is still responding') }),
    );
  });
});
