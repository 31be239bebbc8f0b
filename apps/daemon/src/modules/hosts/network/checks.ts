/** Tests that a host and its witnesses reach each other, before and after a network change. */
import { toAppError } from '@quorate/core/errors/app-error';
import {
  type IpSettings,
  listGatewayProbes,
  listManagementProbes,
  listSubnetProbes,
  type NetworkPeer,
} from '@quorate/core/hosts/network/plan';
import { MAX_PROBES, type NetworkProbe } from '@quorate/core/hosts/network/report';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { Neighborhood } from './peers';

/** `key` stays the same if a host's address changes. `probe` is null if the target's address is unknown. */
export type Check = { readonly key: string; readonly from: string; readonly probe: NetworkProbe | null };
export type FailedCheck = { readonly key: string; readonly message: string };

/** Lists the checks for a host whose interfaces have these addresses and routes. */
export const listChecks = ({ self, witnesses }: Neighborhood, interfaces: readonly IpSettings[]): Check[] => {
  const toHost = (from: NetworkPeer, to: NetworkPeer): Check[] => {
    const probes = listManagementProbes(to);
    if (probes.length === 0) return [{ key: getHostKey(from, to, 'ping'), from: from.name, probe: null }];
    return probes.map((probe) => ({ key: getHostKey(from, to, probe.kind), from: from.name, probe }));
  };
  const others = [...listGatewayProbes(interfaces), ...witnesses.flatMap((peer) => listSubnetProbes(interfaces, peer))];
  return [
    ...witnesses.flatMap((peer) => [...toHost(self, peer), ...toHost(peer, self)]),
    ...others.map((probe) => ({ key: `${probe.kind} ${probe.address}`, from: self.name, probe })),
  ];
};

/** Returns true if the host exchanges full-sized packets with a witness, although the checks with these keys fail. */
export const canVerify = ({ self, witnesses }: Neighborhood, failedKeys: ReadonlySet<string>): boolean =>
  witnesses.some((peer) => !failedKeys.has(getHostKey(self, peer, 'ping')));

/** Runs the checks on their hosts. A host that does not respond fails all of its checks. */
export const runChecks = async (
  calls: HostCalls,
  checks: readonly Check[],
  signal: AbortSignal,
): Promise<FailedCheck[]> => {
  const runOn = async (host: string): Promise<FailedCheck[]> => {
    const own = checks.filter(({ from }) => from === host).slice(0, MAX_PROBES);
    const runnable = own.filter(({ probe }) => probe !== null);
    const { failures } = await calls(host)
      .call('probeNetwork', { probes: runnable.flatMap(({ probe }) => probe ?? []) }, signal)
      .catch((error: unknown) => {
        signal.throwIfAborted();
        return { failures: runnable.map(() => `could not run its checks (${toAppError(error).message})`) };
      });
    return own.flatMap((check) => {
      const failure = check.probe === null ? 'does not know the address of a peer' : failures[runnable.indexOf(check)];
      return failure === null ? [] : [{ key: check.key, message: `${host} ${failure ?? 'did not run a check'}` }];
    });
  };
  return (await Promise.all([...new Set(checks.map(({ from }) => from))].map(runOn))).flat();
};

const getHostKey = (from: NetworkPeer, to: NetworkPeer, kind: NetworkProbe['kind']): string =>
  `${kind} ${from.name} ${to.name}`;
