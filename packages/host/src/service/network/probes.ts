/** Tests whether this host reaches another one. Each probe uses new connections and the current routes. */

import type { NetworkProbe } from '@quorate/core/hosts/network/report';
import { canonicalAddress, formatAddress } from '@quorate/core/text/address';
import { isIpv6 } from '@quorate/core/text/ip-ranges';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';
import { probeTcp } from '../../tcp';
import { runIpBatch, runTool, TOOL_OPTIONS } from './tools';

const TIMEOUT_SECONDS = 3;
/** The sizes of the IP and ICMP headers. */
const HEADER_BYTES = { ipv4: 28, ipv6: 48 };

/** NFS, iSCSI, and the two protocols of Ceph's monitors. */
const STORAGE_PORTS = [2049, 3260, 3300, 6789];
const MAX_STORAGE_SERVERS = 16;

const RouteSchema = z.tuple([z.object({ dev: z.string() })]);
const LinkSchema = z.tuple([z.object({ mtu: z.number() })]);
const NeighborsSchema = z.array(z.object({ lladdr: z.string().optional() }));

/** Lists a probe for each server to which this host has a TCP connection on one of the ports. */
export const listStorageProbes = async (ports: readonly number[] = STORAGE_PORTS): Promise<NetworkProbe[]> => {
  const filter = ports.map((port) => `dport = :${port}`).join(' or ');
  const output = await runTool('ss', '--no-header', '--numeric', '--tcp', 'state', 'established', `( ${filter} )`);
  const servers = new Set(output.split('\n').map((line) => line.trim().split(/\s+/)[3] ?? ''));
  return [...servers]
    .flatMap((server) => {
      // An address with a zone does not match, because the change may give its interface another name.
      const [, host = '', port] = /^([^%]+):(\d+)$/.exec(server) ?? [];
      const address = canonicalAddress(host);
      return address === null ? [] : [{ kind: 'tcp', address, port: Number(port) } as const];
    })
    .slice(0, MAX_STORAGE_SERVERS);
};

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
