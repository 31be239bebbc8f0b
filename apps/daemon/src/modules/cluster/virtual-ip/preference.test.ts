import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import { createVirtualIpHolder } from './holder';

/** Simulates the replicas "node", which is preferred, and "other", which always runs first. */
const simulate = () => {
  const state = { nowMs: 0, isBroken: false, preferred: ['node'], acquisitions: [] as string[] };
  let active: { readonly name: string } | null = null;
  const release = async () => {
    active = null;
  };
  const tryAcquire = async (replica: { readonly name: string }) => {
    active = replica;
    return { keep: async () => true, release };
  };
  const ignore = async () => undefined;
  const holders = ['other', 'node'].map((name) => {
    const hold = async () => {
      if (name === 'node' && state.isBroken) throw new AppError('UNSUPPORTED', { message: 'no such interface' });
      return true;
    };
    return createVirtualIpHolder({
      name,
      store: { get: async () => active, tryAcquire } as never,
      driver: { arm: ignore, drop: ignore, rejectNewConnections: ignore, getWarning: async () => null, hold },
      clock: { monotonic: () => state.nowMs },
      isEligible: () => true,
      listPreferredPeers: () => (name === 'node' ? [] : state.preferred),
      onAcquired: () => state.acquisitions.push(name),
      closeConnections: ignore,
    });
  });
  const runUntil = async (seconds: number) => {
    for (; state.nowMs < seconds * 1_000; state.nowMs += 500)
      for (const holder of holders) await holder.tick(new AbortController().signal);
    return state.acquisitions;
  };
  return { state, runUntil };
};

it('moves the virtual IP to a replica that becomes preferred', async () => {
  const { state, runUntil } = simulate();
  state.preferred = [];
  expect(await runUntil(5)).toEqual(['other']);
  state.preferred = ['node'];
  expect(await runUntil(6)).toEqual(['other', 'node']);
});

it('uses another replica while the preferred replica cannot assign the address, and retries with backoff', async () => {
  const { state, runUntil } = simulate();
  state.isBroken = true;
  expect(await runUntil(2)).toEqual(['other']);
  expect(await runUntil(180)).toEqual(['other', 'other']);
  state.isBroken = false;
  expect(await runUntil(190)).toEqual(['other', 'other', 'node']);
});
