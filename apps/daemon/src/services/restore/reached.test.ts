import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { describe, expect, it } from 'vitest';
import type { Journal } from './journal';
import { reachedNow } from './reached';

const reachedWith = (quorate: string, before?: string) => {
  const journal = { current: () => ({ operation: { reachedRevision: before } }) } as Journal;
  const readinessOf = async () => ({ versions: { quorate } }) as RestoreReadiness;
  const voters = ['n0', 'n1'].map((name) => ({ name, peerUrl: '', replicaUrl: '' }));
  return reachedNow({ selfName: 'n0', journal, readinessOf, store: { revision: async () => 70n } }, voters, new AbortController().signal);
};

describe('the revision that a restore goes beyond', () => {
  it('is the present one, or that of a restore that was taken back', async () => {
    expect([await reachedWith('0.2.5'), await reachedWith('0.2.5', '50')]).toEqual([{ reachedRevision: '70' }, { reachedRevision: '1000000050' }]);
  });

  it('is not said beside an older replica, which would raise the snapshot by another amount', async () => {
    expect(await reachedWith('0.2.4')).toEqual({});
  });
});
