import { describe, expect, it } from 'vitest';
import { type EtcdData, type EtcdVerdict, evaluateEtcdChange } from './etcd-change';

const data = (overrides: Partial<EtcdData> = {}): EtcdData => ({
  clusterVersion: '3.5',
  storageVersion: null,
  flaws: [],
  ...overrides,
});
const newer = (minor: string): Partial<EtcdData> => ({ clusterVersion: minor, storageVersion: minor });
const learners: EtcdData['flaws'] = ['1a', '1b'].map((id) => ({ id, flaw: 'learner' }));
const removed: EtcdData['flaws'] = [{ id: '1c', flaw: 'removed' }];

const rejectionReason = (verdict: EtcdVerdict) => (verdict.kind === 'refused' ? verdict.reason : null);

describe('evaluateEtcdChange', () => {
  const cases: readonly [string, string, EtcdData, ReturnType<typeof rejectionReason>][] = [
    ['accepts the same version', '3.5.36', data(), null],
    ['accepts a newer patch release despite stale records', '3.5.36', data({ flaws: [...learners, ...removed] }), null],
    ['accepts the next minor version', '3.6.17', data(), null],
    ['accepts 3.6, which repairs voters recorded as learners', '3.6.17', data({ flaws: learners }), null],
    ['rejects 3.7 while voters are recorded as learners', '3.7.4', data({ flaws: learners }), 'records'],
    ['rejects 3.6 while a removed member is still recorded', '3.6.17', data({ flaws: removed }), 'records'],
    ['ignores a record without a name', '3.7.4', data({ flaws: [{ id: '1a', flaw: 'nameless' }] }), null],
    ['ignores stale records in data written by 3.6', '3.7.4', data({ ...newer('3.6'), flaws: learners }), null],
    ['rejects an older minor version', '3.6.17', data(newer('3.7')), 'older'],
    [
      'rejects an older minor version until the storage format is downgraded',
      '3.6.17',
      data({ clusterVersion: '3.6', storageVersion: '3.7' }),
      'older',
    ],
    ['accepts a member that has no cluster version yet', '3.7.4', data({ clusterVersion: null }), null],
  ];
  it.each(cases)('%s', (_title, next, etcdData, expected) => {
    expect(rejectionReason(evaluateEtcdChange({ servedBy: null, next, data: etcdData }))).toBe(expected);
  });

  it('explains how to fix a rejected version change', () => {
    expect(
      evaluateEtcdChange({ servedBy: '3.5.16', next: '3.7.4', data: data({ flaws: [...learners, ...removed] }) }),
    ).toMatchObject({
      message:
        'the database of this replica, written by etcd 3.5.16, still lists voters 1a, 1b as learners and the removed member 1c, and etcd 3.7.4 would use these outdated records',
      fix: expect.stringContaining('Install etcd 3.5.26 or a newer 3.5 release on every replica first'),
    });
  });
});
