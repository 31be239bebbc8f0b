/** The error codes of host management. They are part of the table in `codes.ts`. */
import type { ErrorDefinition } from './error-definition';

export const hostErrors = {
  HOST_NOT_MANAGED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy:
      'Install Quorate as a package on a host with systemd, and check "systemctl status quorate-host" there. The lab and containers never manage their host.',
  },
  HOST_SERVICE_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check that the host is running. Then run "systemctl status quorate-host" on the host.',
  },
  HOST_COMMAND_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Fix the cause that the message names. For details, run "journalctl -u quorate-host" on the host.',
  },
  BMC_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy:
      "Check the BMC's address and login, that IPMI over LAN or Redfish is enabled, and that every control plane host can reach the BMC.",
  },
  BMC_MISMATCH: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: "Check the BMC's address. If the host has new hardware, enter its BMC and the password again.",
  },
  OPERATION_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy:
      'Run "quorate task list" to see the operation. If it has stopped, fix the cause and resume it, or cancel it.',
  },
  HOST_NETWORK_READ_ONLY: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: "Change the network with the host's own tools, or switch the host to systemd-networkd.",
  },
  HOST_NETWORK_INVALID: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Nothing was changed. Correct the settings, and retry.',
  },
  HOST_NETWORK_REVERTED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy:
      'The host has its previous network configuration. Check the settings, the cables and the switch, and retry.',
  },
  STORAGE_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy:
      'Run "quorate storage status", and start the storage hosts that are offline. Ceph needs most of its monitors.',
  },
  STORAGE_NOT_ENABLED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Run "quorate storage enable" to set up replicated storage.',
  },
  STORAGE_CHECK_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'Nothing was changed. Fix the causes that the message names, and retry.',
  },
  STORAGE_AT_RISK: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Nothing was changed. Add a disk with "quorate storage add-disk" first.',
  },
  HOST_ONLINE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy:
      'Only a dead host can be replaced. Power off the host, and wait until "quorate host list" shows it as offline.',
  },
  HOST_REPLACEMENT_INCOMPLETE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Fix the cause that the message names, and run "quorate host replace --finish NAME" again.',
  },
  OPERATION_IN_PROGRESS: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Another operation is in the way. Run "quorate task list" to see it. Wait for it, or cancel it.',
  },
} as const satisfies Record<string, ErrorDefinition>;
