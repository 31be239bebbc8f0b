/** The error codes for PCI and USB passthrough. `codes.ts` merges them into the full error table. */
import { advice, step } from '../steps/advice';
import type { ErrorDefinition } from './error-definition';

const conflict = { http: 409, trpc: 'CONFLICT', exit: 65 } as const;

export const deviceErrors = {
  DEVICE_MISSING: {
    ...conflict,
    remedy: advice`Run ${step('show-host-devices', null, 'HOST')}. Connect the hardware, or change the mapping with ${step('edit-device')} if its address has changed. To accept other hardware at the same address, remove the mapping and add it again.`,
  },
  DEVICE_UNUSABLE: {
    ...conflict,
    remedy: advice`Run ${step('show-host-devices', null, 'HOST')}. Stop using the device on the host, or choose another device.`,
  },
} as const satisfies Record<string, ErrorDefinition>;
