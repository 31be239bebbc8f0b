/** The error codes for the disks and mounts of hosts. `codes.ts` merges them into the full error table. */
import { advice, step } from '../steps/advice';
import type { ErrorDefinition } from './error-definition';

const conflict = { http: 409, trpc: 'CONFLICT', exit: 65 } as const;

export const diskErrors = {
  DISK_IN_USE: {
    ...conflict,
    remedy: advice`Choose a disk that ${step('show-host-disks')} shows as available. If it shows old storage, run ${step('wipe-host-disk')} first.`,
  },
  DISK_CHANGED: {
    ...conflict,
    remedy: 'List the disks again, check that you have chosen the right disk, and repeat the request.',
  },
  DISK_HAS_BACKUPS: {
    ...conflict,
    remedy:
      'Delete the backups and wait until their recovery period ends. Only root on the host can erase them earlier, with "wipefs --all".',
  },
} as const satisfies Record<string, ErrorDefinition>;
