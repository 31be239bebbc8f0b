import { describe, expect, it } from 'vitest';
import { type EtcdData, type EtcdVerdict, judgeEtcdChange } from './etcd-change';

const data = (part: Partial<EtcdData> = {}): EtcdData => ({
  clusterVersion: '3.5',
  storageVersion: null,
  downgradeTo: null,
  flaws: [],
  ...part,
});
const newer = (minor: string): Partial<EtcdData> => ({ clusterVersion: minor, storageVersion: minor });
const learners: EtcdData['flaws'] = ['1a', '1b'].map((id) => ({ id, flaw: 'learner' }));
const removed: EtcdData['flaws'] = [{ id: '1c', flaw: 'removed' }];

const outcome = (verdict: EtcdVerdict) => (verdict.kind === 'refused' ? verdict.reason : null);

describe('another etcd on the data of the one before', () => {
  const cases: readonly [string, string, EtcdData, ReturnType<typeof outcome>][] = [
    ['the same version serves', '3.5.36', data(), null],
    ['a newer patch serves, whatever the records say', '3.5.36', data({ flaws: [...learners, ...removed] }), null],
    ['the next minor version serves', '3.6.17', data(), null],
    ['3.6 after 3.5 mends voters that are still called learners', '3.6.17', data({ flaws: learners }), null],
    ['3.7 after 3.5 would believe them', '3.7.4', data({ flaws: learners }), 'records'],
    ['3.6 would believe in a member that was removed', '3.6.17', data({ flaws: removed }), 'records'],
    ['a name that is missing is no obstacle', '3.7.4', data({ flaws: [{ id: '1a', flaw: 'nameless' }] }), null],
    ['3.7 after 3.6 goes by records that 3.6 keeps', '3.7.4', data({ ...newer('3.6'), flaws: learners }), null],
    ['an older minor version cannot read them', '3.6.17', data(newer('3.7')), 'older'],
    [
      'an older one still cannot before the form of the database has followed',
      '3.6.17',
      data({ clusterVersion: '3.6', storageVersion: '3.7' }),
      'older',
    ],
    [
      'an older one serves once the cluster was led back',
      '3.6.17',
      data({ ...newer('3.6'), downgradeTo: '3.6' }),
      null,
    ],
    ['a member that never served says nothing', '3.7.4', data({ clusterVersion: null }), null],
  ];
  it.each(cases)('%s', (_title, next, found, expected) => {
    expect(outcome(judgeEtcdChange({ servedBy: null, next, data: found }))).toBe(expected);
  });

  it('is refused with the way that works', () => {
    expect(
      judgeEtcdChange({ servedBy: '3.5.16', next: '3.7.4', data: data({ flaws: [...learners, ...removed] }) }),
    ).toMatchObject({
      why: 'the database of this replica, written by etcd 3.5.16, still lists voters 1a, 1b as learners and the removed member 1c, and etcd 3.7.4 would use these outdated records',
      fix: expect.stringContaining('Install etcd 3.5.26 or a newer 3.5 release on every replica first'),
    });
    const tooSoon = judgeEtcdChange({
      servedBy: '3.7.4',
      next: '3.6.17',
      data: data({ ...newer('3.7'), downgradeTo: '3.6' }),
    });
    expect(tooSoon).toMatchObject({ fix: expect.stringContaining('Start the replica with etcd 3.7 again') });
  });
});
