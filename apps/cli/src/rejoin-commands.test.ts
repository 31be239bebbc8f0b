// Tests `quorate cluster member rejoin` against the daemon's admin socket with fake services.

import type { Rejoin } from '@quorate/core/api/rejoins';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { useStubReplica } from './testing/stub-replica';

const REQUEST: Rejoin = {
  name: 'n3',
  reason: 'removed',
  generation: 1,
  state: 'waiting',
  requestedAt: '2026-01-02T03:04:05.000Z',
  by: null,
};
const decide = vi.fn<ApiServices['rejoins']['decide']>(async (name, decision) => {
  if (name === 'n9') throw new AppError('NOT_FOUND', { message: `no replica ${name} asks to come back` });
  return { ...REQUEST, name, ...decision };
});
let rejoinRequests: Rejoin[];
const replica = useStubReplica();
beforeEach(() => {
  rejoinRequests = [REQUEST, { ...REQUEST, name: 'n4', reason: 'fenced', state: 'refused', by: 'ada' }];
  decide.mockClear();
  replica.services = { rejoins: { list: async () => rejoinRequests, decide } };
});
const quorate = (...args: readonly string[]) => replica.run(['cluster', 'member', 'rejoin', ...args]);

describe('quorate cluster member rejoin', () => {
  it('lists the rejoin requests with their reasons and states', async () => {
    const { out } = await quorate();
    expect(out).toMatch(/n3 +removed +1 +waiting +2026[^\n]*\nn4 +outdated generation +1 +denied by ada/);
    expect(JSON.parse((await quorate('--json')).out)).toEqual({ rejoins: rejoinRequests });
    rejoinRequests = [];
    expect((await quorate()).out).toBe('No rejoin requests found.\n');
  });

  it('approves and denies requests by replica name, and records who decided', async () => {
    expect((await quorate('--approve', 'n3')).out).toContain('Approved the rejoin request from n3');
    expect((await quorate('--deny', 'n4')).out).toBe('Denied the rejoin request from n4.\n');
    const by = 'local administrator';
    expect(decide.mock.calls.map((args) => args.slice(0, 2))).toEqual([
      ['n3', { state: 'approved', by }],
      ['n4', { state: 'refused', by }],
    ]);
    expect(await quorate('--approve', 'n9')).toMatchObject({
      status: 65,
      err: expect.stringContaining('no replica n9'),
    });
  });
});
