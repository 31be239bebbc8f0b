/**
 * The "address" benchmark measures how long a client of the virtual IP receives no acknowledgment when the replica that
 * holds the address fails.
 */
import { hasNamespaces } from '../harness/namespaces';
import { waitFor } from '../harness/wait-for';
import {
  FAULTS,
  findVirtualIpHolder,
  measureFailover,
  prepareHosts,
  runOnHost,
  startWriter,
  virtualIpClusterOptions,
  virtualIpsForBlock,
  watchHolders,
} from '../traffic/virtual-ip-failover';
import { BLOCK, PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import { type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import { formatMs, median } from './stats';

const LIMITS_MS = { stopped: 400, killed: 1_600, frozen: 5_000, unplugged: 7_000 } as const satisfies Record<
  keyof typeof FAULTS,
  number
>;

export const virtualIpBenchmark: Benchmark = {
  name: 'address',
  run: async (context) => {
    if (!(await hasNamespaces())) return [notMeasured('virtual IP failover', 'needs root and network namespaces')];
    const options = virtualIpClusterOptions(BLOCK);
    const config = { ...options.config, ...PLAIN_HTTP };
    return withBenchCluster(context, { ...options, config, voters: 0 }, async (cluster) => {
      const addresses = Object.values(virtualIpsForBlock(BLOCK));
      await prepareHosts(cluster, BLOCK);
      const holders = watchHolders(cluster, addresses);
      await cluster.bootstrap();
      const writers = addresses.map((address) => startWriter(cluster, address));
      try {
        const rows: ResultRow[] = [];
        for (const [name, limit] of Object.entries(LIMITS_MS) as [keyof typeof FAULTS, number][]) {
          const failovers: (readonly number[])[] = [];
          for (let round = 0; round < context.rounds; round += 1)
            failovers.push(await measureFailover(cluster, FAULTS[name], writers));
          const [v4 = [], v6 = []] = [0, 1].map((family) =>
            failovers.map((gapsByFamily) => gapsByFamily[family] ?? Number.NaN),
          );
          context.log(`${name}: IPv4 ${v4.join(', ')} ms; IPv6 ${v6.join(', ')} ms`);
          const gaps = median(v4) > median(v6) ? v4 : v6;
          const label = `Virtual IP failover, holder ${name} (slower of IPv4 and IPv6), median of ${gaps.length}`;
          rows.push(
            rowWithLimit(label, median(gaps), {
              limit,
              format: formatMs,
              note: `worst ${formatMs(Math.max(...v4, ...v6))}`,
            }),
          );
        }
        const { acquisitions, twoHolders } = holders.seen;
        rows.push(
          rowWithLimit(`Duplicate addresses in ${acquisitions} address assignments`, twoHolders, {
            limit: 0,
            format: String,
          }),
        );
        for (const { stop } of writers) stop();
        // As a control, briefly add the addresses to a second host and verify that each duplicate is detected.
        const holder = await findVirtualIpHolder(cluster.replicas);
        const otherIndex = cluster.replicas.findIndex((entry) => entry !== holder);
        const addressArgs = addresses.map((address) => `${address} dev eth0`);
        for (let round = 0; round < context.rounds; round += 1)
          await runOnHost(
            cluster,
            otherIndex,
            addressArgs.map((entry) => `ip address add ${entry}; ip address delete ${entry}`).join('; '),
          );
        const duplicateCount = context.rounds * addresses.length;
        const countUndetected = () => duplicateCount - (holders.seen.twoHolders - twoHolders);
        await waitFor(() => countUndetected() === 0, {
          timeoutMs: 5_000,
          everyMs: 50,
          description: 'the duplicate addresses to be detected',
        }).catch(() => undefined);
        return [
          ...rows,
          rowWithLimit(`Control: undetected duplicate addresses, out of ${duplicateCount}`, countUndetected(), {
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
