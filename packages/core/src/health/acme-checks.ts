// The health checks for the ACME certificate.

import type { HealthCheck } from './health-check';
import type { HealthView } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** Reports a failed order, and the problems of the replica `name`. */
export const evaluateAcme = ({ acme, nowMs }: Pick<HealthView, 'acme' | 'nowMs'>, name: string): HealthCheck[] => {
  if (!acme) return [];
  const { failure, notAfter, problems } = acme;
  const checks = problems.length === 0 ? [] : [buildHealthCheck('ACME_REPLICA_FAILING', { name, problems })];
  if (failure === null) return checks;
  const expiry = notAfter === null ? null : { notAfter, leftMs: Date.parse(notAfter) - nowMs };
  return [
    ...checks,
    buildHealthCheck('ACME_ORDER_FAILING', { replica: failure.replica, reason: failure.message, expiry }),
  ];
};
