import { describe, expect, it } from 'vitest';
import type { Snapshot } from '../api/backups';
import { planCopies } from './plan-copies';
import { planDeletion } from './plan-deletion';
import { snapshotNameAt } from './snapshot-name';

type CopyPart = { readonly state?: Snapshot['state']; readonly isReachable?: boolean };
/** After all of them. */
const nowMs = Date.UTC(2026, 5, 7);
const name = (at: number): string => snapshotNameAt(Date.UTC(2026, 5, 6) + at * 1_000);
const snapshot = (at: number, copies: Readonly<Record<string, CopyPart>>, part: Partial<Snapshot> = {}): Snapshot => ({
  name: name(at),
  origin: 'scheduled',
  takenAt: 'then',
  currentAt: 'then',
  sizeBytes: 10 + at,
  sha256: `sha of ${at}`,
  revision: null,
  keys: null,
  isOfThisCluster: true,
  generation: 1,
  durationMs: 1,
  copies: Object.entries(copies).map(([replica, { state = 'not-yet', isReachable = true }]) => ({
    replica,
    copiedFrom: null,
    isReachable,
    verification: { state, at: null, checks: [], restoreMs: null },
  })),
  state: Object.values(copies).some(({ state }) => state === 'verified') ? 'verified' : 'not-yet',
  ...part,
});
const keeps = (newest: number) => ({ newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 });
const around = (part: object = {}) => ({
  self: 'n2',
  retention: keeps(7),
  present: [],
  unwanted: new Set<string>(),
  nowMs,
  ...part,
});

describe('copies to pull', () => {
  it('are those that are not here, newest first, from a verified copy if there is one', () => {
    const all = [
      snapshot(1, { n1: {}, n3: { state: 'verified' } }),
      snapshot(3, { n1: {} }),
      snapshot(2, { n1: {}, n2: {} }),
    ];
    expect(planCopies(all, around({ present: [name(2)] }))).toEqual([
      { name: name(3), sha256: 'sha of 3', sizeBytes: 13, from: 'n1' },
      { name: name(1), sha256: 'sha of 1', sizeBytes: 11, from: 'n3' },
    ]);
  });

  it('are no more than would be kept, with what is here counted', () => {
    const all = [1, 2, 3, 4].map((at) => snapshot(at, { n1: {} }));
    expect(planCopies(all, around({ retention: keeps(2) })).map((one) => one.name)).toEqual([name(4), name(3)]);
    expect(planCopies(all.slice(0, 3), around({ retention: keeps(2), present: [name(4), name(5)] }))).toEqual([]);
  });

  it('leave out what cannot be read now, what failed, what is foreign, and what somebody wants gone', () => {
    const all = [
      snapshot(1, { n1: { isReachable: false } }),
      snapshot(2, { n1: { state: 'failed' } }),
      snapshot(3, { n1: {} }, { isOfThisCluster: false }),
      snapshot(4, { n1: {} }),
      snapshot(5, { n2: {} }),
    ];
    expect(planCopies(all, around({ unwanted: new Set([name(4)]) }))).toEqual([]);
  });

  it('take the better one of two files with one name', () => {
    const all = [snapshot(1, { n1: { state: 'verified' } }), snapshot(1, { n3: {} }, { sha256: 'other' })];
    expect(planCopies(all, around()).map(({ from }) => from)).toEqual(['n1']);
  });

  it('is not pulled from an object store: whoever wants that one back fetches it', () => {
    expect(planCopies([snapshot(1, { 's3:b': { state: 'verified' } })], around())).toEqual([]);
    expect(
      planCopies([snapshot(1, { 's3:b': { state: 'verified' }, n3: {} })], around()).map(({ from }) => from),
    ).toEqual(['n3']);
  });
});

describe('a deletion', () => {
  const all = [
    snapshot(3, { n1: {} }),
    snapshot(2, { n1: { state: 'verified' }, n2: { state: 'verified' }, n3: {} }),
    snapshot(1, { n1: { state: 'verified' } }),
  ];
  it('takes all copies, or that of one replica', () => {
    expect(planDeletion(all, { name: name(3), replica: null, nowMs })).toEqual({ from: ['n1'], refusal: null });
    expect(planDeletion(all, { name: name(2), replica: 'n1', nowMs })).toEqual({ from: ['n1'], refusal: null });
    expect(planDeletion(all, { name: name(1), replica: null, nowMs })).toEqual({ from: ['n1'], refusal: null });
    expect(planDeletion(all, { name: name(9), replica: null, nowMs }).from).toEqual([]);
  });

  it('guards the newest verified one of those that are not from the future', () => {
    const ahead = snapshot(9, { n1: { state: 'verified' } }, { takenAt: new Date(nowMs + 86_400_000).toISOString() });
    expect(planDeletion([ahead, ...all], { name: name(2), replica: null, nowMs }).refusal).toContain('latest verified');
    expect(planDeletion([ahead, ...all], { name: name(9), replica: null, nowMs }).refusal).toBeNull();
  });

  it('of the last verified copy of the newest verified snapshot is refused', () => {
    expect(planDeletion(all, { name: name(2), replica: null, nowMs }).refusal).toContain('latest verified');
    const alone = [snapshot(2, { n1: { state: 'verified' }, n2: {} })];
    expect(planDeletion(alone, { name: name(2), replica: 'n1', nowMs }).refusal).toContain('latest verified');
    expect(planDeletion(alone, { name: name(2), replica: 'n2', nowMs }).refusal).toBeNull();
    const brought = [snapshot(2, { n1: { state: 'verified' }, 's3:b': { state: 'verified' } })];
    expect(planDeletion(brought, { name: name(2), replica: 'n1', nowMs }).refusal).toBeNull();
    expect(planDeletion(brought, { name: name(2), replica: null, nowMs })).toMatchObject({
      from: ['n1', 's3:b'],
      refusal: expect.stringContaining('latest verified'),
    });
  });
});
