import type { RestoreStatus } from '@quorate/core/api/restore';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { expect, it } from 'vitest';
import { toJoinItems, toRestoreItems, toRotationItems } from './task-items';

const startedAt = '2026-01-01T00:00:00.000Z';

it('lists a join until it is promoted, and a rolled back join as failed', () => {
  const join = { joinId: 'j1', name: 'n4', queuePosition: null, percent: 40, etaSeconds: null, startedAt };
  const toItems = (phase: JoinProgress['phase'], stallReason: string | null = null) =>
    toJoinItems({ ...join, phase, stallReason } as JoinProgress);
  expect(toItems('catching-up')).toMatchObject([{ isFailed: false, detail: 'Replicating data · 40%' }]);
  expect(toItems('catching-up', 'n4 is silent')).toMatchObject([{ detail: 'n4 is silent' }]);
  expect(toItems('undone')).toMatchObject([{ isFailed: true, title: 'Failed to join the cluster' }]);
  expect(toItems('promoted')).toEqual([]);
});

it('lists a rotation only while it has a current step', () => {
  const toItems = (now: string | null) => toRotationItems('Rotating the CA', { id: 'c1', now, startedAt });
  expect(toItems('Waiting for n2')).toMatchObject([{ title: 'Rotating the CA', detail: 'Waiting for n2' }]);
  expect(toItems(null)).toEqual([]);
});

it('lists a restore until every replica is done, and an aborted restore for 7 days', () => {
  const toItems = (phase: string, { replicaPhase = phase, days = 0 } = {}) => {
    const restore = { id: 'r1', kind: 'restore', phase, replicas: [{ phase: replicaPhase }], steps: [], startedAt };
    return toRestoreItems(restore as unknown as RestoreStatus, Date.parse(startedAt) + days * 86_400_000);
  };
  expect(toItems('done', { replicaPhase: 'switched' })).toMatchObject([{ title: 'Restoring the cluster' }]);
  expect(toItems('done')).toEqual([]);
  expect(toItems('aborted', { days: 6 })).toMatchObject([{ isFailed: true }]);
  expect(toItems('aborted', { days: 8 })).toEqual([]);
  expect(toItems('failed', { days: 8 })).toMatchObject([{ isFailed: true }]);
});
