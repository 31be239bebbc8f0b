/** Gives a new VM the requested port forward to its SSH server, and finds the address at which users reach that port. */

import { AppError } from '@quorate/core/errors/app-error';
import { networkCalls } from '@quorate/core/networks/network-calls';
import type { ProjectSpec } from '@quorate/core/projects/project';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { getSshAccess, isSshForward, listCandidatePorts, SSH_PORT, type SshAccess } from '@quorate/core/vms/ssh-access';
import type { VmNic } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { createLoadBalancersStore } from '../../resources/definitions/load-balancer';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';

const MAX_CANDIDATES = 16;
const CHECK_TIMEOUT_MS = 1_500;

/**
 * Adds a forward to port 22 to the first NIC on an overlay network. The port is unique in the cluster, so that it never
 * prevents a migration or a failover. The plan must therefore be written with the allocation guard.
 *
 * @returns The NICs, which are unchanged if they already have a forward to port 22.
 * @throws AppError `INVALID_INPUT` without such a NIC, and `NODE_UNSCHEDULABLE` if no allowed port is free.
 */
export const withSshForward = async (
  { links, nodeRecords, resources, store }: VmsDeps,
  { node, nics, limits }: { readonly node: string; readonly nics: VmNic[]; readonly limits: ProjectSpec },
  signal: AbortSignal,
): Promise<VmNic[]> => {
  const target = nics.find(({ network }) => network.type === 'overlay');
  if (target === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'forwarding the SSH port requires a NIC in an overlay network',
      hint: 'On a bridge network, connect to the address of the VM instead.',
    });
  if (nics.some(({ forwards }) => forwards.some(isSshForward))) return nics;
  const noFreePort = () =>
    new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot forward the SSH port, because host ${node} has no free port that the project may publish`,
      hint: 'Use "quorate ssh", which needs no port. Otherwise, extend node.forward_ports or the ports of the project.',
    });
  const allowedPorts = (await nodeRecords.read(signal)).get(node)?.value.facts.forwardPorts;
  if (allowedPorts === undefined) throw noFreePort();
  const balancers = await createLoadBalancersStore(resources).read(signal);
  const own = nics.flatMap(({ forwards }) => forwards.map(({ hostPort }) => String(hostPort)));
  const isFree = (port: string) =>
    !own.includes(port) && store.cache.find('port', port).length + balancers.find('port', port).length === 0;
  const ports: number[] = [];
  for (const port of listCandidatePorts(allowedPorts, Math.random()))
    if (isAllowed(limits.publishedPorts, port) && isFree(String(port)) && ports.push(port) === MAX_CANDIDATES) break;
  if (ports.length === 0) throw noFreePort();
  // If the node cannot check the ports now, it still checks the chosen port when it starts the VM.
  const { port: hostPort } = await links
    .call({ node, call: networkCalls.findFreePort }, { ports }, { signal: withTimeout(signal, CHECK_TIMEOUT_MS) })
    .catch(() => ({ port: ports[0] ?? null }));
  if (hostPort === null) throw noFreePort();
  const forward = { protocol: 'tcp', hostPort, guestPort: SSH_PORT } as const;
  return nics.map((nic) => (nic === target ? { ...nic, forwards: [...nic.forwards, forward] } : nic));
};

/** Returns how to log in to a VM, or null. The node's name is used until the node has reported its address. */
export const describeSshAccess = ({ nodeRecords }: VmsDeps, { spec, node }: VmRecord): SshAccess | null =>
  getSshAccess(
    { nics: spec.nics, user: spec.loginUser ?? null },
    nodeRecords.cache.get(node)?.value.facts.forwardHost ?? node,
  );
