import { expect, it } from 'vitest';
import { buildHealthCheck } from '../health/catalog';
import { findExcessIncidents, type Incident, type IncidentView, planSteps, toAlertKey } from './incident';

it('keeps all firing incidents and the thousand that were resolved last', () => {
  const incidents = new Map<string, { untilMs: number | null }>([['firing', { untilMs: null }]]);
  for (let untilMs = 1; untilMs <= 1_002; untilMs += 1) incidents.set(`resolved-${untilMs}`, { untilMs });
  expect(findExcessIncidents(incidents).map(([key]) => key)).toEqual(['resolved-2', 'resolved-1']);
});

it.each([
  ['waits for a new observation after another replica has resolved an alert', 1_000, []],
  ['raises an alert again that was resolved while the clock was ahead', 120_000, [{ incident: { sinceMs: 990_000 } }]],
])('%s', (_, aheadMs, steps) => {
  const nowMs = 1_000_000;
  const check = buildHealthCheck('HOST_DOWN', { name: 'h4', since: null, vms: [] });
  const before: Incident = { ...check, v: 1, episode: 1, by: 'h1', sinceMs: 0, untilMs: nowMs + aheadMs, notified: {} };
  const view: IncidentView = {
    nowMs,
    status: { healthChecks: [check], members: [], servedBy: { name: 'h1' } } as unknown as IncidentView['status'],
    hasLeader: true,
    incidents: new Map([[toAlertKey(check), before]]),
    unchangedMs: () => 10_000,
    minSubscribedSeverity: 'critical',
  };
  expect(planSteps(view)).toMatchObject(steps);
});
