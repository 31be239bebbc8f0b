import type { NextStep } from '../api/incidents';

/** The label of each action's button in the dashboard. */
export const NEXT_STEP_LABELS = {
  'replace-host': 'Replace host',
  'show-host': 'Show host',
  'show-host-network': 'Show network',
  'show-host-disks': 'Show disks',
  'replace-disk': 'Replace disk',
  'show-storage': 'Show storage',
  'show-pool': 'Show pool',
  'show-vm': 'Show VM',
  'show-cluster-backups': 'Show cluster backups',
  'show-vm-backups': 'Show VM backups',
  'show-help': 'Show how to fix it',
} as const satisfies Record<NextStep['action'], string>;
