/** What an incident names as its cause, and the step that it suggests. */

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';

export const CauseSchema = z.object({
  kind: z.enum(['host', 'link', 'disk', 'pool', 'destination', 'vm', 'cluster']),
  /** The name of the host, pool, destination or VM, "HOST and HOST" for a link, or "DISK on HOST" for a disk. */
  name: z.string(),
});
export type Cause = z.infer<typeof CauseSchema>;

export const NextStepSchema = z.object({
  /** What to do, in a sentence or two. */
  text: z.string(),
  /** The dashboard shows the action as a button, and the CLI as a command. */
  action: z.enum([
    'replace-host',
    'show-host',
    'show-host-network',
    'show-host-disks',
    'replace-disk',
    'show-storage',
    'show-pool',
    'show-vm',
    'show-cluster-backups',
    'show-vm-backups',
    'show-help',
  ]),
  /** The host, OSD number, pool, VM or health check code that the action applies to, or null if it needs none. */
  target: z.string().nullable(),
  steps: StepsSchema,
});
export type NextStep = z.infer<typeof NextStepSchema>;
