/** Sends full-size packets through the tunnel, because a blocked UDP port or a small path MTU is otherwise silent. */
import type { Peer } from '@quorate/core/networks/network-state';
import type { Host } from './host';
import { getTunnelAddress, VXLAN_OVERHEAD_BYTES } from './layout';
import type { ServiceStatus } from './protocol';
import { listActivePeers, type Mesh } from './wireguard';

type Result = ServiceStatus['probes'][number]['result'];

/** A round probes this many nodes in rotation, and at most as many nodes whose last probe failed. */
const SAMPLE_SIZE = 4;
const ICMP_OVERHEAD_BYTES = 28;

/** Creates a prober whose cost per round does not depend on the size of the cluster. */
export const createProber = (host: Pick<Host, 'run'>) => {
  /** The least recently probed node is first. */
  const results = new Map<string, Result>();
  const responds = async ({ index }: Peer, payloadBytes: number): Promise<boolean> => {
    // With a deadline, ping repeats the request until it receives one reply.
    const options = ['-nq', '-c', '1', '-i', '0.5', '-w', '3', '-M', 'do', '-s', `${payloadBytes}`];
    return (await host.run('transit', ['ping', ...options, getTunnelAddress(index)]).catch(() => null)) !== null;
  };
  const probe = async (peer: Peer, { overlays }: Mesh): Promise<Result> => {
    const mtus = overlays.filter(({ nodeIndexes }) => nodeIndexes.includes(peer.index)).map(({ mtu }) => mtu);
    const fullSize = Math.max(...mtus) + VXLAN_OVERHEAD_BYTES - ICMP_OVERHEAD_BYTES;
    if (await responds(peer, fullSize)) return 'ok';
    if (!(await responds(peer, 16))) return 'unreachable';
    // The tunnel may have come up between the two probes.
    return (await responds(peer, fullSize)) ? 'ok' : 'small-mtu';
  };
  return {
    list: (): ServiceStatus['probes'] => [...results].map(([node, result]) => ({ node, result })),
    runRound: async (cluster: Mesh | null): Promise<void> => {
      if (cluster === null) return results.clear();
      // Each node starts with its successors, so the first round of all nodes covers the whole cluster.
      const isBefore = ({ index }: Peer) => Number(index < cluster.nodeIndex);
      const ordered = listActivePeers(cluster).sort((a, b) => isBefore(a) - isBefore(b) || a.index - b.index);
      const peers = new Map(ordered.map((peer) => [peer.name, peer]));
      for (const name of results.keys()) if (!peers.has(name)) results.delete(name);
      const due = [...[...peers.keys()].filter((name) => !results.has(name)), ...results.keys()];
      const failed = [...results.keys()].filter((name) => results.get(name) !== 'ok');
      const sample = new Set([...due.slice(0, SAMPLE_SIZE), ...failed.slice(0, SAMPLE_SIZE)]);
      const update = async (peer: Peer): Promise<void> => {
        const result = await probe(peer, cluster);
        results.delete(peer.name);
        results.set(peer.name, result);
      };
      await Promise.all(ordered.filter(({ name }) => sample.has(name)).map(update));
    },
  };
};
