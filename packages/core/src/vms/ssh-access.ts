/** Chooses the node port that is forwarded to a guest's SSH server, and describes how to log in to a VM. */
import type { Forward } from './forward';
import type { VmNic } from './vm';

export const SSH_PORT = 22;
/** Automatic ports come from this range if the node allows it. Linux uses ports from 32768 for outgoing connections. */
const PREFERRED_PORTS = [22_000, 32_767] as const;
const UNPRIVILEGED_PORTS = [1_024, 65_535] as const;

/** How to reach a VM's SSH server. `command` is a complete command line for OpenSSH. */
export type SshAccess = { user: string | null; host: string; port: number; command: string };

export const isSshForward = ({ protocol, guestPort }: Forward): boolean => protocol === 'tcp' && guestPort === SSH_PORT;

/**
 * Yields each port that may be forwarded automatically. The order starts at a random port, so that a new VM rarely gets
 * the port of a deleted VM, whose host key SSH clients remember.
 *
 * @param allowedPorts - The node's setting `node.forward_ports`, such as "80,20000-29999".
 * @param random - A number from 0 up to but excluding 1.
 */
export function* listCandidatePorts(allowedPorts: string, random: number): Generator<number> {
  const allowed = allowedPorts.split(',').map((range) => range.split('-').map(Number));
  const limitTo = ([min, max]: readonly [number, number]) =>
    allowed
      .map(([first = 0, last = first]) => ({ first: Math.max(first, min), last: Math.min(last, max) }))
      .filter(({ first, last }) => first <= last);
  const isPreferred = (port: number) => port >= PREFERRED_PORTS[0] && port <= PREFERRED_PORTS[1];
  for (const bounds of [PREFERRED_PORTS, UNPRIVILEGED_PORTS])
    for (const { first, last } of limitTo(bounds)) {
      const count = last - first + 1;
      for (let step = 0; step < count; step += 1) {
        const port = first + ((Math.floor(random * count) + step) % count);
        if (bounds === PREFERRED_PORTS || !isPreferred(port)) yield port;
      }
    }
}

/**
 * Returns how to log in to a VM: through a port forward to port 22, or else at its address on a bridge. Returns null if
 * the VM has neither. A bridge counts only if the guest's user is known, because the guest may not run SSH.
 *
 * @param nodeHost - The address at which the VM's node accepts forwarded connections.
 */
export const getSshAccess = (
  vm: { readonly nics: readonly VmNic[]; readonly user: string | null },
  nodeHost: string,
): SshAccess | null => {
  const { nics } = vm;
  // A spec can come from a node, and users paste the command into a shell.
  const user = vm.user !== null && /^\w[\w.-]*$/.test(vm.user) ? vm.user : null;
  const toAccess = (host: string, port: number): SshAccess => {
    const destination = user === null ? host : `${user}@${host}`;
    return { user, host, port, command: `ssh ${port === SSH_PORT ? '' : `-p ${port} `}${destination}` };
  };
  const forwards = nics.flatMap((nic) => nic.forwards);
  const forward = forwards.find(isSshForward);
  if (forward !== undefined) return toAccess(nodeHost, forward.hostPort);
  const bridged = nics.find(({ network, address }) => network.type === 'bridge' && address !== null)?.address;
  return bridged && user !== null ? toAccess(bridged, SSH_PORT) : null;
};
