import { expect, it } from 'vitest';
import { startUndoGuard } from './undo-guard';

const { signal } = new AbortController();
const LEASE_MS = 30_000;
const SETTLED = { generation: 1, hasUnsettledUndo: false };

/** Starts the guard of the voter `a`. `peer` is the response of the voter `b`, or null if it is down. */
const setUp = (peer: object | null) => {
  const state = { peer, nowMs: 0, hasUnsettledUndo: false, awaitedReplica: null as string | null };
  let deliver: (update: { hasQuorum: boolean; done: () => void }) => void = () => undefined;
  async function* watch() {
    for (;;) {
      const { hasQuorum, done } = await new Promise<Parameters<typeof deliver>[0]>((resolve) => {
        deliver = resolve;
      });
      yield { quorum: { hasQuorum } };
      done();
    }
  }
  const context = {
    generation: 1,
    signal,
    self: () => ({ memberId: 'a' }),
    clock: { monotonic: () => state.nowMs },
    client: () => ({ call: async () => state.peer ?? Promise.reject(new Error('down')) }),
    undoGate: { getAwaitedReplica: () => state.awaitedReplica },
    observer: {
      feed: { get: () => ({ quorum: { hasQuorum: true } }), watch },
      members: () => ['a', 'b'].map((id) => ({ id, role: 'voter', replicaUrl: `https://${id}` })),
    },
  } as unknown as Parameters<typeof startUndoGuard>[0];
  const guard = startUndoGuard(context, {
    getLease: () => ({ grantedMs: LEASE_MS, longestMs: LEASE_MS }),
    hasUnsettledUndo: async () => state.hasUnsettledUndo,
  });
  const setQuorum = (hasQuorum: boolean) => new Promise<void>((done) => deliver({ hasQuorum, done }));
  const loseQuorumFor = async (ms: number): Promise<void> => {
    await setQuorum(false);
    state.nowMs += ms;
    await setQuorum(true);
  };
  return { state, mayGrant: () => guard(signal), loseQuorumFor };
};

it.each([
  ['is down', null],
  ['has not settled its undo', { generation: 1, hasUnsettledUndo: true }],
  ['still serves the recovered generation', { generation: 2, hasUnsettledUndo: false }],
])('blocks new claims for one lease period while a voter %s', async (_title, peer) => {
  const { state, mayGrant } = setUp(peer);
  state.nowMs = LEASE_MS - 1;
  expect(await mayGrant()).toBe(false);
  state.nowMs = LEASE_MS;
  expect(await mayGrant()).toBe(true);
});

it('blocks new claims until this replica has settled its own undo', async () => {
  const { state, mayGrant } = setUp(SETTLED);
  state.hasUnsettledUndo = true;
  state.nowMs = 10 * LEASE_MS;
  expect(await mayGrant()).toBe(false);
  state.hasUnsettledUndo = false;
  expect(await mayGrant()).toBe(true);
});

it('blocks new claims for as long as it waits for the undo of a replica that is down', async () => {
  const { state, mayGrant } = setUp(null);
  state.awaitedReplica = 'b';
  state.nowMs = 10 * LEASE_MS;
  expect(await mayGrant()).toBe(false);
  state.awaitedReplica = null;
  expect(await mayGrant()).toBe(true);
});

it('does not delay a failover after an election, but asks the voters again after a long outage', async () => {
  const { state, mayGrant, loseQuorumFor } = setUp(SETTLED);
  expect(await mayGrant()).toBe(true);
  state.peer = null;
  await loseQuorumFor(2_000);
  expect(await mayGrant()).toBe(true);
  await loseQuorumFor(LEASE_MS);
  expect(await mayGrant()).toBe(false);
  state.peer = SETTLED;
  expect(await mayGrant()).toBe(true);
});
