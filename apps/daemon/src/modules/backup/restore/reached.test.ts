import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { describe, expect, it } from 'vitest';
import type { Journal } from './journal';
import { nextGeneration, reachedNow } from './reached';

const reachedWith = (before?: string) => {
  const journal = { current: () => ({ operation: { reachedRevision: before } }) } as Journal;
  const readinessOf = async () => ({}) as RestoreReadiness;
  const voters = ['n0', 'n1'].map((name) => ({ name, peerUrl: '', replicaUrl: '' }));
  return reachedNow(
    { selfName: 'n0', journal, readinessOf, host: async () => ({}), store: { revision: async () => 70n } },
    voters,
    new AbortController().signal,
  );
};

describe('the revision that a restore goes beyond', () => {
  it('is the present one, or that of a restore that was taken back', async () => {
    expect([await reachedWith(), await reachedWith('50')]).toEqual([
      { reachedRevision: '70' },
      { reachedRevision: '1000000050' },
    ]);
  });

  it('is that of a recovery that another voter has undone, whose generation is not used again either', async () => {
    const readinessOf = async () =>
      ({
        versions: { quorate: '0.4.0' },
        recovered: { generation: 2, firstRevision: '1000000060' },
      }) as RestoreReadiness;
    const journal = { current: () => null } as Journal;
    const own = {
      selfName: 'n0',
      generation: 1,
      journal,
      readinessOf,
      host: async () => ({}),
      store: { revision: async () => 70n },
    };
    const voters = ['n0', 'n1'].map((name) => ({ name, peerUrl: '', replicaUrl: '' }));
    const { signal } = new AbortController();
    expect([await reachedNow(own, voters, signal), await nextGeneration(own, voters, signal)]).toEqual([
      { reachedRevision: '1000000060' },
      3,
    ]);
  });
});
