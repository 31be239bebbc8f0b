// The health checks for the cluster CA. The checks for a replica's own certificates are in `local-replica-checks.ts`.

import type { HealthCheck } from './health-check';
import type { HealthView } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** The warning starts early enough for an operator to schedule the CA rotation. */
const CA_WARN_MS = 180 * 86_400_000;

/** Reports a CA certificate that is not valid yet, expires soon or has expired. */
export const evaluateCaDates = ({ ca, nowMs }: HealthView): HealthCheck[] => {
  const untilValidMs = ca.validFromMs - nowMs;
  const leftMs = ca.validToMs - nowMs;
  if (untilValidMs <= 0 && leftMs > CA_WARN_MS) return [];
  const notBefore = new Date(ca.validFromMs).toISOString();
  const notAfter = new Date(ca.validToMs).toISOString();
  return [buildHealthCheck('CA_VALIDITY', { untilValidMs, leftMs, notBefore, notAfter })];
};

/** Reports a running CA rotation. */
export const evaluateCaRotation = ({ caRotation, nowMs }: HealthView): HealthCheck[] => {
  if (caRotation === null) return [];
  const { phaseAtMs, ...facts } = caRotation;
  return [buildHealthCheck('CA_ROTATION_RUNNING', { ...facts, sinceMs: Math.max(0, nowMs - phaseAtMs) })];
};
