/** A fake service for the requests of replicas to rejoin the cluster. */
import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Rejoins } from '../../modules/cluster/membership/rejoins';

/** Builds a rejoin request. By default, the removed replica n3 is waiting for approval. */
export const rejoin = (overrides: Partial<Rejoin> = {}): Rejoin => ({
  name: 'n3',
  reason: 'removed',
  generation: 1,
  state: 'waiting',
  requestedAt: '2026-01-02T03:04:05.000Z',
  by: null,
  ...overrides,
});

/** Creates the fake service. `record` logs a call and returns its result. */
export const fakeRejoins = (
  record: <T>(name: string, args: unknown[], result: T) => T,
): Pick<Rejoins, 'list' | 'decide'> => ({
  list: async () => [rejoin()],
  decide: async (name, decision) => record('decideRejoin', [name, decision], rejoin({ name, ...decision })),
});
