/** Tests whether this host reaches another one. Each probe uses new connections and the current routes. */
import { isIpv6 } from '@quorate/core/compute/ip-ranges';
import type { NetworkProbe } from '@quorate/core/hosts/network/report';
import { formatAddress } from '@quorate/core/text/address';
import { exec } from '@quorate/kit/exec';
import { z } from 'zod';
import { probeTcp } from '../../tcp';
import { runIpBatch, runTool, TOOL_OPTIONS } from './tools';

const TIMEOUT_SECONDS = 3;
/** The sizes of the IP and ICMP headers. */
const HEADER_BYTES = { ipv4: 28, ipv6: 48 };

const RouteSchema = z.tuple([z.object({ dev: z.string() })]);
const LinkSchema = z.tuple([z.object({ mtu: z.number() })]);
const NeighborsSchema = z.array(z.object({ lladdr: z.string().optional() }));

/** Returns null if the probe succeeds, and otherwise the reason for display. */
export const runProbe = async (probe: NetworkProbe, signal: AbortSignal): Promise<string | null> => {
  const { address } = probe;
  if (probe.kind === 'tcp') {
    const target = { host: address, port: probe.port };
    const outcome = await probeTcp({ ...target, timeoutMs: 1_000 * TIMEOUT_SECONDS, readBytes: 0, signal });
    return outcome.ok ? null : `cannot connect to ${formatAddress(target)} (${outcome.reason})`;
  }
  const route = await runTool('ip', '-json', 'route', 'get', address).catch(() => null);
  if (route === null) return `has no route to ${address}`;
  const [{ dev }] = RouteSchema.parse(JSON.parse(route));
  const ping = async (...options: readonly string[]) => {
    const args = ['-n', '-q', '-c', '1', '-w', String(TIMEOUT_SECONDS), ...options, address];
    return (await exec('ping', args, { ...TOOL_OPTIONS, signal })).code === 0;
  };
  if (probe.kind === 'gateway') {
    // An entry from before the change would hide that the gateway is unreachable now.
    await runIpBatch([`neighbour flush to ${address} dev ${dev}`]);
    if (await ping()) return null;
    const neighbors = NeighborsSchema.parse(
      JSON.parse(await runTool('ip', '-json', 'neighbour', 'show', 'to', address)),
    );
    return neighbors.some(({ lladdr }) => lladdr !== undefined) ? null : `cannot reach the gateway ${address}`;
  }
  const [link] = LinkSchema.parse(JSON.parse(await runTool('ip', '-json', 'link', 'show', 'dev', dev)));
  const bytes = Math.min(probe.mtu, link.mtu, 65_535);
  // The reply has the same size, so one exchange tests both directions.
  if (await ping('-M', 'do', '-s', String(bytes - HEADER_BYTES[isIpv6(address) ? 'ipv6' : 'ipv4']))) return null;
  return `gets no reply from ${address} to packets of ${bytes} bytes`;
};
