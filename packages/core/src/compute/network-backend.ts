/** How a QEMU process is connected to overlay networks, and which saved or migrated memory the process can load. */
import { z } from 'zod';

/**
 * - `overlay`: TAP devices in the node's overlay networks.
 * - `user`: QEMU's restricted user networking, which provides only port forwards.
 * - `switch`: the virtual switch of Quorate 0.3.2. Only a process that 0.3.2 started has this backend.
 */
export const NetworkBackendSchema = z.enum(['overlay', 'user', 'switch']);
export type NetworkBackend = z.infer<typeof NetworkBackendSchema>;

/** The connection tracking entries of each NIC of a migrating VM, in the format of the network service. */
export const TrackedConnectionsSchema = z.array(z.object({ mac: z.string().max(17), entries: z.string() })).max(8);
export type TrackedConnections = z.infer<typeof TrackedConnectionsSchema>;

type WithNics = { readonly nics: readonly { readonly network: { readonly type: string } }[] };

const DESCRIPTIONS = {
  overlay: 'overlay networking',
  user: 'restricted user networking',
  switch: 'the NAT networking of Quorate 0.3',
} as const satisfies Record<NetworkBackend, string>;

/** Returns true if the VM has a NIC in an overlay network, whose stored type is `nat`. */
export const hasOverlayNic = ({ nics }: WithNics): boolean => nics.some(({ network }) => network.type === 'nat');

/**
 * Returns why a process with the backend `to` cannot load the memory of a process with the backend `from`, or null if
 * it can. A guest on a TAP device has enabled offloads that the other backends lack, and user networking adds a section
 * to the memory. Undefined stands for 0.3.2, which does not report its backend.
 */
export const findBackendMismatch = (
  vm: WithNics,
  from: NetworkBackend = 'switch',
  to: NetworkBackend = 'switch',
): string | null =>
  from === to || from === 'switch' || !hasOverlayNic(vm)
    ? null
    : `the VM uses ${DESCRIPTIONS[from]}, but the target node provides ${DESCRIPTIONS[to]}`;
