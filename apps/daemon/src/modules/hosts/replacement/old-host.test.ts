import { expect, it } from 'vitest';
import type { Operation } from '../../../platform/operations/definition';
import { toRejoinTokenName } from '../../cluster/membership/rejoins';
import type { Replacement, ReplacementDeps } from './deps';
import { removeOldHost } from './old-host';

it('revokes the token of an approved rejoin of the old host, and no other token', async () => {
  const revoked: string[] = [];
  const tokens = {
    list: async () => ['n1', 'n2'].map((name) => ({ id: name, name: toRejoinTokenName(name), state: 'active' })),
    revoke: async (id: string) => revoked.push(id),
  };
  const stores = {
    duties: { change: async () => ({}) },
    replicas: { list: async () => [] },
    revocations: { add: async () => undefined },
  };
  const deps = { cluster: { join: { tokens } }, stores, failpoint: () => undefined } as unknown as ReplacementDeps;
  const record = {
    startedBy: 'ada',
    data: { name: 'n2', replica: 'voter', isNode: false, memberId: null },
  } as Operation<Replacement>;
  await removeOldHost(deps, record, new AbortController().signal);
  expect(revoked).toEqual(['n2']);
});
