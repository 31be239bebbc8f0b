// The schema of a failing health check, as the API reports it. The files in `checks/` declare the checks.

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';
import type { HealthCheckCode } from './catalog';

/** Accepts any code, because a stored record or a replica of another version can name a check that this one lacks. */
export const HealthCheckCodeSchema = z.string() as unknown as z.ZodType<HealthCheckCode, string>;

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
  /** The documentation page, as a path below /docs. */
  guide: z.string().optional(),
  steps: StepsSchema,
  /** Where the problem can be fixed, as the name of an action that needs no target. */
  action: z.string().optional(),
});
export type HealthCheck = z.infer<typeof HealthCheckSchema>;
