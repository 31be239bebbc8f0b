import type { QuorumReport } from '@quorate/core/cluster/reports';
import { expect, it } from 'vitest';
import { describeTolerance } from './severity';

const quorum = (toleranceNow: number, hasQuorum = true) =>
  ({ hasQuorum, toleranceNow, summary: 'of the quorum' }) as QuorumReport;
const tolerance = (failures: number, isReduced: boolean) => ({ failures, isReduced, summary: 'of the server' });

it.each([
  ['a healthy cluster', quorum(1), tolerance(1, false), 'ok', 'of the server'],
  ['degraded storage', quorum(1), tolerance(0, true), 'warning', 'of the server'],
  ['a single host', quorum(0), tolerance(0, false), 'neutral', 'of the server'],
  ['a missing report', quorum(1), undefined, 'neutral', 'failure tolerance unknown'],
  ['a missing report while a voter is down', quorum(0), undefined, 'neutral', 'of the quorum'],
  ['a lost quorum', quorum(0, false), undefined, 'critical', 'of the quorum'],
])('describes the tolerance of %s', (_, quorumReport, answer, tone, label) => {
  expect(describeTolerance(quorumReport, answer)).toEqual({ tone, label });
});
