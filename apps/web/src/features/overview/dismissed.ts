// Stores which advice the user has dismissed in this browser.

import type { HealthCheck } from '@quorate/core/health/health-check';
import { useEffect } from 'react';
import { createTextPreference, usePreference } from '../../lib/preference';

const dismissedPreference = createTextPreference('quorate.dismissed');

/** Identifies a health check. The title is included, so a check reappears when its title changes. */
const toCheckKey = ({ code, subject, title }: HealthCheck): string => [code, subject ?? '', title].join(' ');
const write = (keys: readonly string[]): void => dismissedPreference.write(keys.join('\n'));

/**
 * Tracks the dismissed health checks. A dismissal is forgotten when the check passes, so a recurring problem is shown
 * again.
 */
export const useDismissed = (healthChecks: readonly HealthCheck[]) => {
  const keys = usePreference(dismissedPreference).split('\n').filter(Boolean);
  const activeKeys = keys.filter((key) => healthChecks.some((check) => toCheckKey(check) === key));
  const hasResolvedChecks = activeKeys.length < keys.length;
  useEffect(() => {
    if (hasResolvedChecks) write(activeKeys);
  });
  return {
    has: (check: HealthCheck): boolean => activeKeys.includes(toCheckKey(check)),
    add: (check: HealthCheck): void => write([...activeKeys, toCheckKey(check)]),
    clear: (): void => write([]),
  };
};
