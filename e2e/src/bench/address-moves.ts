/** For how long a client that writes at the address of the cluster goes without an answer when something happens to the active replica. */
import { hasNamespaces } from '../harness/namespaces';
import { waitFor } from '../harness/wait-for';
import {
  activeOf,
  addressesOf,
  FAULTS,
  move,
  onHost,
  prepareHosts,
  startWriter,
  watchHolders,
  withAddresses,
} from '../traffic/address-moves';
import { BLOCK, withBenchCluster } from './bench-cluster';
import { type BenchPart, type Figure, figureBelow, notMeasured } from './part';
import { formatMs, median } from './stats';

const LIMITS_MS = { stopped: 400, killed: 1_600, frozen: 5_000, unplugged: 7_000 } as const satisfies Record<
  keyof typeof FAULTS,
  number
>;

export const addressMoves: BenchPart = {
  name: 'address',
  run: async (context) => {
    if (!(await hasNamespaces())) return [notMeasured('moves of the virtual IP', 'needs root and network namespaces')];
    return withBenchCluster(context, { ...withAddresses(BLOCK), voters: 0 }, async (cluster) => {
      const addresses = Object.values(addressesOf(BLOCK));
      await prepareHosts(cluster, BLOCK);
      const holders = watchHolders(cluster, addresses);
      await cluster.found();
      const writers = addresses.map((address) => startWriter(cluster, address));
      try {
        const figures: Figure[] = [];
        for (const [name, limit] of Object.entries(LIMITS_MS) as [keyof typeof FAULTS, number][]) {
          const moves: (readonly number[])[] = [];
          for (let round = 0; round < context.rounds; round += 1)
            moves.push(await move(cluster, FAULTS[name], writers));
          const [v4 = [], v6 = []] = [0, 1].map((family) => moves.map((both) => both[family] ?? Number.NaN));
          context.say(`${name}: IPv4 ${v4.join(', ')} ms; IPv6 ${v6.join(', ')} ms`);
          const gaps = median(v4) > median(v6) ? v4 : v6;
          const what = `active replica ${name} → next acknowledged write at the address, median of ${gaps.length}, of IPv4 and IPv6 the longer`;
          figures.push(
            figureBelow(what, median(gaps), {
              limit,
              format: formatMs,
              note: `worst ${formatMs(Math.max(...v4, ...v6))}`,
            }),
          );
        }
        const { takings, twoHolders } = holders.seen;
        figures.push(
          figureBelow(`… moments with two holders, in ${takings} takings of either`, twoHolders, {
            limit: 0,
            format: String,
          }),
        );
        for (const { stop } of writers) stop();
        // The control: a second holder is made by hand, for no longer than that takes.
        const active = await activeOf(cluster.replicas);
        const other = cluster.replicas.findIndex((one) => one !== active);
        const placed = addresses.map((address) => `${address} dev eth0`);
        for (let round = 0; round < context.rounds; round += 1)
          await onHost(
            cluster,
            other,
            placed.map((one) => `ip address add ${one}; ip address delete ${one}`).join('; '),
          );
        const made = context.rounds * addresses.length;
        const unseen = () => made - (holders.seen.twoHolders - twoHolders);
        await waitFor(() => unseen() === 0, {
          timeoutMs: 5_000,
          everyMs: 50,
          what: 'the second holders to be seen',
        }).catch(() => undefined);
        return [
          ...figures,
          figureBelow(`… control: of ${made} second holders that were made by hand, not seen`, unseen(), {
            limit: 0,
            format: String,
          }),
        ];
      } finally {
        for (const { stop } of [holders, ...writers]) stop();
      }
    });
  },
};
