/** Replicas that ask to come back, as a hand-made port tells of them. */
import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Rejoins } from '../../modules/cluster/membership/rejoins';

export const rejoin = (part: Partial<Rejoin> = {}): Rejoin => ({
  name: 'n3',
  reason: 'removed',
  generation: 1,
  state: 'waiting',
  askedAt: '2026-01-02T03:04:05.000Z',
  by: null,
  ...part,
});

export const fakeRejoins = (
  record: <T>(name: string, args: unknown[], result: T) => T,
): Pick<Rejoins, 'list' | 'decide'> => ({
  list: async () => [rejoin()],
  decide: async (name, wish) => record('decideRejoin', [name, wish], rejoin({ name, ...wish })),
});
