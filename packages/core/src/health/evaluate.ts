// Runs the health checks that `checks/` declares against one replica's view of the cluster.
import { isUp } from '../cluster/member';
import { buildHealthCheck, HEALTH_CHECK_CODES, HEALTH_CHECKS, type PublishedFacts } from './catalog';
import type { HealthCheck, Severity } from './health-check';
import type { HealthView } from './health-view';

const RANK = { critical: 0, warning: 1, info: 2 } as const satisfies Record<Severity, number>;

/** Returns the failing health checks, most severe first. The list is empty for a healthy cluster. */
export const evaluateHealthChecks = (view: HealthView, published: Partial<PublishedFacts> = {}): HealthCheck[] => {
  const found = HEALTH_CHECK_CODES.flatMap((code) =>
    (HEALTH_CHECKS[code].find?.(view) ?? []).map((facts) => buildHealthCheck(code, facts)),
  );
  const checks = applyMaintenanceMode(view, [...found, ...evaluatePublished(published)]);
  return checks.sort((a, b) => RANK[a.severity] - RANK[b.severity]);
};

/** Returns one failing check for each list that is not empty. */
export const evaluatePublished = (published: Partial<PublishedFacts>): HealthCheck[] =>
  (Object.keys(published) as (keyof PublishedFacts)[]).sort().flatMap((code) => {
    const facts = published[code] ?? [];
    return facts.length === 0 ? [] : [buildHealthCheck(code, facts)];
  });

/**
 * Adjusts the checks for replicas in maintenance mode. Warnings about those replicas are suppressed, but critical
 * checks are kept. TOLERANCE_ZERO is only informational if all voters that are down are in maintenance mode.
 */
const applyMaintenanceMode = ({ members }: HealthView, checks: HealthCheck[]): HealthCheck[] => {
  const inMaintenance = members.filter(({ maintenance }) => maintenance !== null);
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase }));
  const isPlanned = down.length > 0 && down.every(({ maintenance }) => maintenance !== null);
  return checks
    .filter(({ severity, subject }) => severity !== 'warning' || !inMaintenance.some(({ name }) => name === subject))
    .map((check) => (check.code === 'TOLERANCE_ZERO' && isPlanned ? { ...check, severity: 'info' as const } : check));
};
