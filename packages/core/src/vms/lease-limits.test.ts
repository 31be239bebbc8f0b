import { expect, it } from 'vitest';
import { type LeaseLimits, type LeaseObservation, planLeaseLimits } from './lease-limits';

const SHORT = 30_000;
const LONG = 600_000;

const peer = (configuredMs: number, longestMs: number, fields: object = {}) => ({
  edit: 'a',
  startedAtMs: 1,
  lease: { configuredMs, longestMs },
  ...fields,
});
/** Plans each observation in turn, starting with a replica that uses `startMs`. */
const plan = (startMs: number, ...observations: Partial<LeaseObservation>[]): LeaseLimits =>
  observations.reduce<LeaseLimits>(
    (limits, observed) =>
      planLeaseLimits(limits, {
        ...{ edit: 'a', configuredMs: SHORT, peers: [peer(SHORT, LONG)], isNew: false, controlsNodes: true, nowMs: 0 },
        ...observed,
      }),
    { grantedMs: startMs, longestMs: startMs, neededMs: startMs, steady: null },
  );

it('grants a longer lease only after every other replica has stored it', () => {
  const raise = (peers: LeaseObservation['peers']) => plan(SHORT, { configuredMs: LONG, peers });
  expect(raise([peer(LONG, LONG), peer(SHORT, SHORT)])).toMatchObject({ grantedMs: SHORT, longestMs: LONG });
  expect(raise([peer(LONG, LONG), null]).grantedMs).toBe(SHORT);
  expect(raise([peer(LONG, LONG), peer(SHORT, LONG)]).grantedMs).toBe(LONG);
});

it('grants a shorter lease immediately, but counts on the longer one until that has expired', () => {
  expect(plan(LONG, {}, { nowMs: LONG - 1 })).toMatchObject({ grantedMs: SHORT, longestMs: LONG });
  expect(plan(LONG, {}, { nowMs: LONG }).longestMs).toBe(SHORT);
});

it.each<[string, Partial<LeaseObservation>]>([
  ['another replica overrides the lease', { peers: [peer(LONG, LONG)] }],
  ['another replica has not applied the edit', { peers: [peer(SHORT, LONG, { edit: 'older' })] }],
  ['a member has not reported', { peers: [null] }],
  ['the cluster is suspended', { controlsNodes: false }],
])('keeps counting on the longer lease while %s', (_, observed) => {
  expect(plan(LONG, observed, { ...observed, nowMs: 2 * LONG }).longestMs).toBe(LONG);
});

it.each<[string, Partial<LeaseObservation>]>([
  ['an edit', { edit: 'b', peers: [peer(SHORT, LONG, { edit: 'b' })] }],
  ['the restart of another replica', { peers: [peer(SHORT, LONG, { startedAtMs: 2 })] }],
])('waits again after %s', (_, observed) => {
  expect(plan(LONG, {}, { ...observed, nowMs: LONG }).longestMs).toBe(LONG);
});

it('lets a joining replica inherit the longest lease of the others', () => {
  expect(plan(SHORT, { isNew: true }).longestMs).toBe(LONG);
  expect(plan(SHORT, {}).longestMs).toBe(SHORT);
});
