/** API schemas for incidents (`/v1/incidents`). An incident is one cause with all its effects. */

import * as z from 'zod';
import { CauseSchema, NextStepSchema } from '../health/cause';
import { HealthCheckSchema } from '../health/health-check';

/** Times are in ISO 8601 format (UTC). */
export const IncidentSchema = z.object({
  /** All replicas and all alerts use the same ID for an incident. */
  id: z.string(),
  /** An incident is critical while a VM is down or stalled, or data is unavailable. An ended one has its worst severity. */
  severity: z.enum(['warning', 'critical']),
  cause: CauseSchema,
  /** The health check that shows the cause, and its subject. A mute of this check mutes the incident. */
  code: z.string(),
  subject: z.string().nullable(),
  /** The cause in one sentence, such as "Host host-2 is down." */
  title: z.string(),
  /** The effect on VMs and data, such as "2 VMs without HA are down: db, mail." */
  effect: z.string(),
  /** What Quorate has done, such as "web restarted on host-0 after 14 s.", or an empty string. */
  response: z.string(),
  nextStep: NextStepSchema,
  /** The first 500 VMs that the incident affects now. The state is `unknown` if the VM's node does not respond. */
  vms: z.array(z.object({ name: z.string(), state: z.enum(['down', 'stalled', 'unknown']) })),
  /** True while an open incident has no symptom left. It ends unless one returns soon. */
  isRecovered: z.boolean().optional(),
  since: z.string(),
  /** When the last symptom ended, or null while the incident is open. An ended incident never changes. */
  until: z.string().nullable(),
});
export type Incident = z.infer<typeof IncidentSchema>;

export const IncidentDetailsSchema = IncidentSchema.extend({
  /** Oldest first. A long timeline keeps its first and its latest entries. */
  timeline: z.array(z.object({ at: z.string(), text: z.string() })),
  /** The health checks that the cause explains. The list is empty once the incident has ended. */
  checks: z.array(HealthCheckSchema),
  isMuted: z.boolean(),
  notifiedChannels: z.array(z.string()),
});
export type IncidentDetails = z.infer<typeof IncidentDetailsSchema>;

export const IncidentInputSchema = z.object({ id: z.string().min(1).max(64).describe('ID of the incident.') });

export const ListIncidentsOutputSchema = z.object({
  /** The open incidents, followed by those that ended last. */
  incidents: z.array(IncidentSchema),
});
export type ListIncidentsOutput = z.infer<typeof ListIncidentsOutputSchema>;
