import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';

/** Builds the review of a restore. By default, it is pending because of one rule that needs a decision. */
export const restoreReview = (overrides: Partial<RestoreReview> = {}): RestoreReview => ({
  id: '00112233445566aa',
  state: 'pending',
  newerState: 'known',
  counts: { total: 2, decisions: 1, revoked: 1 },
  hasAdministrator: true,
  createdAt: '2026-06-06T04:00:05.000Z',
  acceptedBy: null,
  acceptedAt: null,
  isOnHold: true,
  awaitedNodes: [],
  ...overrides,
});
