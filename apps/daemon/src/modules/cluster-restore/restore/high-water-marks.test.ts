import type { RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import { describe, expect, it } from 'vitest';
import { findHighestRevision, nextGeneration } from './high-water-marks';
import type { Journal } from './journal';

const findWithEarlierRestore = (earlierRevision?: string) => {
  const journal = { current: () => ({ operation: { reachedRevision: earlierRevision } }) } as Journal;
  const fetchReadiness = async () => ({}) as RestoreReadiness;
  const voters = ['n0', 'n1'].map((name) => ({ name, peerUrl: '', replicaUrl: '' }));
  return findHighestRevision(
    { selfName: 'n0', journal, fetchReadiness, host: async () => ({}), store: { revision: async () => 70n } },
    voters,
    new AbortController().signal,
  );
};

describe('the highest revision and the next generation', () => {
  it('uses the current revision, or the higher revision of a restore that was undone', async () => {
    expect([await findWithEarlierRestore(), await findWithEarlierRestore('50')]).toEqual([
      { reachedRevision: '70' },
      { reachedRevision: '1000000050' },
    ]);
  });

  it('skips the revisions and the generation of a recovery that another voter has aborted', async () => {
    const fetchReadiness = async () =>
      ({
        versions: { quorate: '0.5.0' },
        recovered: { generation: 2, firstRevision: '1000000060' },
      }) as RestoreReadiness;
    const journal = { current: () => null } as Journal;
    const deps = {
      selfName: 'n0',
      generation: 1,
      journal,
      fetchReadiness,
      host: async () => ({}),
      store: { revision: async () => 70n },
    };
    const voters = ['n0', 'n1'].map((name) => ({ name, peerUrl: '', replicaUrl: '' }));
    const { signal } = new AbortController();
    expect([await findHighestRevision(deps, voters, signal), await nextGeneration(deps, voters, signal)]).toEqual([
      { reachedRevision: '1000000060' },
      3,
    ]);
  });
});
