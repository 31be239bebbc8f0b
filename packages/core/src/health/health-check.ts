// The schema of a failing health check, as the API reports it. `codes.ts` lists the checks, the `*-checks.ts` files
// decide which of them fail, and `message-catalog.ts` provides their messages.

import { z } from 'zod';
import { HealthCheckCodeSchema } from './codes';

export const SeveritySchema = z.enum(['info', 'warning', 'critical']);
export type Severity = z.infer<typeof SeveritySchema>;

export const HealthCheckSchema = z.object({
  code: HealthCheckCodeSchema,
  severity: SeveritySchema,
  /** A one-sentence summary of the problem. `impact` describes its effect, and `remedy` explains how to fix it. */
  title: z.string(),
  impact: z.string(),
  /** The measurements and names that show the problem. */
  evidence: z.string(),
  remedy: z.string(),
  /** The name of the affected replica or other resource, or null if the check is about the whole cluster. */
  subject: z.string().nullable(),
});
export type HealthCheck = z.infer<typeof HealthCheckSchema>;
