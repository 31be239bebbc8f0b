/** Gives a new VM a port forward to its SSH server, and finds the address at which users reach that port. */

import { networkCalls } from '@quorate/core/compute/network-calls';
import type { ProjectSpec } from '@quorate/core/compute/project';
import { isAllowed } from '@quorate/core/compute/project-limits';
import { getSshAccess, listCandidatePorts, SSH_PORT, type SshAccess } from '@quorate/core/compute/ssh-access';
import type { VmNic } from '@quorate/core/compute/vm';
import { withTimeout } from '@quorate/kit/abort';
import { createLoadBalancersStore } from '../../definitions/load-balancer';
import type { VmRecord } from '../../definitions/vm';
import type { VmsDeps } from './deps';

const MAX_CANDIDATES = 16;
const CHECK_TIMEOUT_MS = 1_500;

/**
 * Adds a forward to port 22 to the first NIC on an overlay network. The port is unique in the cluster, so that it never
 * prevents a migration or a failover. The plan must therefore be written with the allocation guard.
 *
 * @returns The NICs, which are unchanged if they already have a forward, or if the node or the project has no
 *   port for one.
 */
export const withSshForward = async (
  { links, nodeRecords, resources, store }: VmsDeps,
  { node, nics, limits }: { readonly node: string; readonly nics: VmNic[]; readonly limits: ProjectSpec },
  signal: AbortSignal,
): Promise<VmNic[]> => {
  const target = nics.find(({ network }) => network.type === 'overlay');
  if (target === undefined || limits.publishedPorts === '' || nics.some(({ forwards }) => forwards.length > 0))
    return nics;
  const allowedPorts = (await nodeRecords.read(signal)).get(node)?.value.facts.forwardPorts;
  if (allowedPorts === undefined) return nics;
  const balancers = await createLoadBalancersStore(resources).read(signal);
  const isFree = (port: string) => store.cache.find('port', port).length + balancers.find('port', port).length === 0;
  const ports: number[] = [];
  for (const port of listCandidatePorts(allowedPorts, Math.random()))
    if (isAllowed(limits.publishedPorts, port) && isFree(String(port)) && ports.push(port) === MAX_CANDIDATES) break;
  if (ports.length === 0) return nics;
  // If the node cannot check the ports now, it still checks the chosen port when it starts the VM.
  const { port: hostPort } = await links
    .call({ node, call: networkCalls.findFreePort }, { ports }, { signal: withTimeout(signal, CHECK_TIMEOUT_MS) })
    .catch(() => ({ port: ports[0] ?? null }));
  if (hostPort === null) return nics;
  const forward = { protocol: 'tcp', hostPort, guestPort: SSH_PORT } as const;
  return nics.map((nic) => (nic === target ? { ...nic, forwards: [forward] } : nic));
};

/** Returns how to log in to a VM, or null. The node's name is used until the node has reported its address. */
export const describeSshAccess = ({ nodeRecords }: VmsDeps, { spec, node }: VmRecord): SshAccess | null =>
  getSshAccess(
    { nics: spec.nics, user: spec.loginUser ?? null },
    nodeRecords.cache.get(node)?.value.facts.forwardHost ?? node,
  );
