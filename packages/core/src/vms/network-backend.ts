/** How a QEMU process is connected to overlay networks, and which saved or migrated memory the process can load. */
import * as z from 'zod';

/**
 * - `overlay`: TAP devices in the node's overlay networks.
 * - `user`: QEMU's restricted user networking, which provides only port forwards.
 */
export const NetworkBackendSchema = z.enum(['overlay', 'user']);
export type NetworkBackend = z.infer<typeof NetworkBackendSchema>;

/** The connection tracking entries of each NIC of a migrating VM, in the format of the network service. */
export const TrackedConnectionsSchema = z.array(z.object({ mac: z.string().max(17), entries: z.string() })).max(8);
export type TrackedConnections = z.infer<typeof TrackedConnectionsSchema>;

type WithNics = { readonly nics: readonly { readonly network: { readonly type: string } }[] };

const DESCRIPTIONS = {
  overlay: 'overlay networking',
  user: 'restricted user networking',
} as const satisfies Record<NetworkBackend, string>;

export const hasOverlayNic = ({ nics }: WithNics): boolean => nics.some(({ network }) => network.type === 'overlay');

/**
 * Returns why a process with the backend `to` cannot load the memory of a process with the backend `from`, or null if
 * it can. A guest on a TAP device has enabled offloads that user networking lacks, and user networking adds a section to
 * the memory.
 */
export const findBackendMismatch = (vm: WithNics, from: NetworkBackend, to: NetworkBackend): string | null =>
  from === to || !hasOverlayNic(vm)
    ? null
    : `the VM uses ${DESCRIPTIONS[from]}, but the target host provides ${DESCRIPTIONS[to]}`;
