/** For how long a client that writes at the address of the cluster goes without an answer when something happens to the active replica. */
import { hasNamespaces } from '../harness/namespaces';
import { addressesOf, FAULTS, move, prepareHosts, startWriter, watchHolders, withAddresses } from '../traffic/address-moves';
import { BLOCK, withBenchCluster } from './bench-cluster';
import { type BenchPart, type Figure, figureBelow, notMeasured } from './part';
import { formatMs, median } from './stats';

const LIMITS_MS = { stopped: 400, killed: 1_600, frozen: 5_000, unplugged: 7_000 } as const satisfies Record<keyof typeof FAULTS, number>;

/** Between the writes of a client. What is sent while nobody has the address is lost, and costs it its time-out: the one with short pauses nearly always meets that moment. */
const PAUSES_MS = [200, 40];

export const addressMoves: BenchPart = {
  name: 'address',
  run: async (context) => {
    if (!(await hasNamespaces())) return [notMeasured('moves of the address of the cluster', 'needs root and network namespaces')];
    return withBenchCluster(context, { ...withAddresses(BLOCK), voters: 0 }, async (cluster) => {
      const addresses = Object.values(addressesOf(BLOCK));
      await prepareHosts(cluster, BLOCK);
      const holders = watchHolders(cluster, addresses);
      await cluster.found();
      const writers = PAUSES_MS.flatMap((pauseMs) => addresses.map((address) => startWriter(cluster, address, pauseMs)));
      try {
        const figures: Figure[] = [];
        for (const [name, limit] of Object.entries(LIMITS_MS) as [keyof typeof FAULTS, number][]) {
          const moves: (readonly number[])[] = [];
          for (let round = 0; round < context.rounds; round += 1) moves.push(await move(cluster, FAULTS[name], writers));
          for (const [at, pauseMs] of PAUSES_MS.entries()) {
            const [v4 = [], v6 = []] = [0, 1].map((family) => moves.map((all) => all[2 * at + family] ?? Number.NaN));
            context.say(`${name}, pauses of ${pauseMs} ms: IPv4 ${v4.join(', ')} ms; IPv6 ${v6.join(', ')} ms`);
            const gaps = median(v4) > median(v6) ? v4 : v6;
            const what = `active replica ${name} → next acknowledged write at the address, pauses of ${pauseMs} ms, median of ${gaps.length}, of IPv4 and IPv6 the longer`;
            figures.push(figureBelow(what, median(gaps), { limit, format: formatMs, note: `worst ${formatMs(Math.max(...gaps))}` }));
          }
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
