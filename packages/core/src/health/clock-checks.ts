// The health checks for the clocks of the replicas. `evaluate.ts` runs them.
import { CLOCK_WARN_MS } from '../join/checks';
import type { HealthCheck } from './health-check';
import { type HealthView, memberLabel } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** A smaller difference is treated as an ordinary clock correction. */
const BEHIND_DATA_MS = 3_600_000;

/** Reports skewed clocks. With only two voters, there is no majority that could show which clock is wrong. */
export const evaluateClocks = ({ members, clocks }: HealthView): HealthCheck[] => {
  const voters = members.filter(({ role }) => role === 'voter').length;
  return clocks.flatMap(({ memberId, offsetMs, errorMs }) => {
    const member = members.find(({ id }) => id === memberId);
    if (member === undefined || Math.abs(offsetMs) - errorMs <= CLOCK_WARN_MS) return [];
    const others = members
      .filter((other) => other !== member && clocks.some((clock) => clock.memberId === other.id))
      .map(memberLabel);
    return [
      buildHealthCheck('CLOCK_SKEW', {
        name: memberLabel(member),
        offsetMs,
        others,
        isOutvoted: voters > 2 || member.role !== 'voter',
      }),
    ];
  });
};

/**
 * A single replica has no other clock to compare with, so its clock is compared with the latest timestamp in its data.
 */
export const evaluateSingleReplicaClock = ({ members, latestEventAtMs, nowMs }: HealthView): HealthCheck[] => {
  const [only, ...others] = members;
  if (only === undefined || others.length > 0 || !latestEventAtMs || latestEventAtMs - nowMs < BEHIND_DATA_MS)
    return [];
  return [
    buildHealthCheck('CLOCK_BEHIND_DATA', {
      name: memberLabel(only),
      behindMs: latestEventAtMs - nowMs,
      latestAt: new Date(latestEventAtMs).toISOString(),
    }),
  ];
};
