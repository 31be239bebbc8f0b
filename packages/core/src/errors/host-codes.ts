/** The error codes of host management. They are part of the table in `codes.ts`. */
import { advice, step } from '../steps/advice';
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
    remedy: advice`Run ${step('list-tasks')} to see the operation. If it has stopped, fix the cause and resume it, or cancel it.`,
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
    remedy: advice`Run ${step('show-storage')}, and start the storage hosts that are offline. Ceph needs most of its monitors.`,
  },
  STORAGE_NOT_ENABLED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: advice`Run ${step('enable-storage')} to set up replicated storage.`,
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
    remedy: advice`Nothing was changed. Add a disk with ${step('add-storage-disk')} first.`,
  },
  HOST_ONLINE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: advice`Only a dead host can be replaced. Power off the host, and wait until ${step('list-hosts')} shows it as down.`,
  },
  HOST_REPLACEMENT_INCOMPLETE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: advice`Fix the cause that the message names, and run ${step('finish-host-replacement', null, 'NAME')} again.`,
  },
  OPERATION_IN_PROGRESS: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Another operation is in the way. Run ${step('list-tasks')} to see it. Wait for it, or cancel it.`,
  },
} as const satisfies Record<string, ErrorDefinition>;
