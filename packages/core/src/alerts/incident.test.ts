import { expect, it } from 'vitest';
import { findExcessIncidents } from './incident';

it('keeps all firing incidents and the thousand that were resolved last', () => {
  const incidents = new Map<string, { untilMs: number | null }>([['firing', { untilMs: null }]]);
  for (let untilMs = 1; untilMs <= 1_002; untilMs += 1) incidents.set(`resolved-${untilMs}`, { untilMs });
  expect(findExcessIncidents(incidents).map(([key]) => key)).toEqual(['resolved-2', 'resolved-1']);
});
