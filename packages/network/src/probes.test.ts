import type { Overlay, Peer } from '@quorate/core/networks/network-state';
import { expect, it } from 'vitest';
import { createProber } from './probes';
import type { Mesh } from './wireguard';

it.each([
  { isReachable: true, maxPings: 4 },
  { isReachable: false, maxPings: 16 },
])('covers 500 nodes with at most $maxPings pings per round', async ({ isReachable, maxPings }) => {
  const nodeIndexes = Array.from({ length: 500 }, (_, offset) => offset + 1);
  const peers = nodeIndexes.map((index) => ({ name: `node${index}`, index }) as Peer);
  const cluster: Mesh = { nodeIndex: 250, peers, overlays: [{ mtu: 1_370, nodeIndexes } as Overlay] };
  let pings = 0;
  const prober = createProber({
    run: async () => {
      pings += 1;
      if (!isReachable) throw new Error('no reply');
      return '';
    },
  });
  for (let round = 0; round < 125; round += 1) {
    pings = 0;
    await prober.runRound(cluster);
    expect(pings).toBeLessThanOrEqual(maxPings);
  }
  expect(prober.list()).toHaveLength(499);
  await prober.runRound({ ...cluster, peers: cluster.peers.slice(0, 1) });
  expect(prober.list()).toEqual([{ node: 'node1', result: isReachable ? 'ok' : 'unreachable' }]);
});
