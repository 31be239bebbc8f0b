/** For how long a client that writes at the address of the cluster goes without an answer when something happens to the active replica. */
import { hasNamespaces } from '../harness/namespaces';
import { addressesOf, FAULTS, move, prepareHosts, startWriter, watchHolders, withAddresses } from '../traffic/address-moves';
import { BLOCK, withBenchCluster } from './bench-cluster';
import { type BenchPart, type Figure, figureBelow, notMeasured } from './part';
import { formatMs, median } from './stats';

const LIMITS_MS = { stopped: 400, killed: 1_600, frozen: 5_000, unplugged: 7_000 } as const satisfies Record<keyof typeof FAULTS, number>;

export const addressMoves: BenchPart = {
  name: 'address',
  run: async (context) => {
    if (!(await hasNamespaces())) return [notMeasured('moves of the address of the cluster', 'needs root and network namespaces')];
    return withBenchCluster(context, { ...withAddresses(BLOCK), voters: 0 }, async (cluster) => {
      const addresses = Object.values(addressesOf(BLOCK));
      await prepareHosts(cluster, BLOCK);
      const holders = watchHolders(cluster, addresses);
      await cluster.found();
      const writers = addresses.map((address) => startWriter(cluster, address));
      try {
        const figures: Figure[] = [];
        for (const [name, limit] of Object.entries(LIMITS_MS) as [keyof typeof FAULTS, number][]) {
          const gaps: number[] = [];
          for (let round = 0; round < context.rounds; round += 1) gaps.push(Math.max(...(await move(cluster, FAULTS[name], writers))));
          context.say(`${name}: ${gaps.join(', ')} ms`);
          const what = `active replica ${name} → next acknowledged write at the address, the slower of IPv4 and IPv6, median of ${gaps.length}`;
          figures.push(figureBelow(what, median(gaps), { limit, format: formatMs, note: `worst ${formatMs(Math.max(...gaps))}` }));
        }
        return [
          ...figures,
          figureBelow(`… moments with two holders, in ${holders.seen.takings} takings of either`, holders.seen.twoHolders, { limit: 0, format: String }),
        ];
      } finally {
        for (const { stop } of [holders, ...writers]) stop();
      }
    });
  },
};
