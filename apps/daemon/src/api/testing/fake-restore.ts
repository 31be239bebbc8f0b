/** Fake cluster restore services and fixtures for API tests. */
import type { RestorePlan, RestorePreview, RestoreStatus } from '@quorate/core/api/restore';
import type { RestoreProgress, RestoreReadiness } from '@quorate/core/cluster-backups/restore/wire';
import { restoreReview } from '../../modules/cluster-backups/review/testing/reviews';
import type { ApiServices } from '../../platform/rpc/services';
import type { RestoreReplicaPort } from '../ports';

export const RESTORE_ID = '00112233445566aa';
export const RESTORE_SNAPSHOT = 'quorate-20260606T031500Z.db';

/** The changes of the fake restore: one rule that opens access, and one revocation. */
const RESTORE_PREVIEW: RestorePreview = {
  newerState: 'known',
  counts: { total: 2, decisions: 1, revoked: 1 },
  hasAdministrator: true,
  changes: [
    {
      kind: 'compute/networks',
      name: 'lab',
      action: 'changed',
      details: ['rules.deny is ["10.0.0.5"] now, and [] in the backup.'],
      rollBackId: 'compute/networks/lab',
    },
    {
      kind: 'access/api-tokens',
      name: 'ci (0123456789abcdef)',
      action: 'revoked',
      details: ['Stays revoked: the token.'],
    },
  ],
  nextCursor: null,
};

/** Builds a restore plan. By default, all checks pass. */
export const restorePlan = (overrides: Partial<RestorePlan> = {}): RestorePlan => ({
  name: RESTORE_SNAPSHOT,
  takenAt: '2026-06-06T03:15:00.000Z',
  sizeBytes: 20_480,
  revision: '7',
  replicas: ['n1', 'n2', 'n3'],
  checks: [
    {
      id: 'file',
      verdict: 'pass',
      detail: "the snapshot's embedded SHA-256 checksum is valid",
      fix: null,
    },
    { id: 'replica', host: 'n2', verdict: 'pass', detail: 'reachable', fix: null },
  ],
  changes: [{ kind: 'jobs', inSnapshot: 3, now: 5, lost: 4, returning: 2 }],
  preview: RESTORE_PREVIEW,
  consequences: ['All users are signed out.'],
  isAllowed: true,
  ...overrides,
});

/** Builds the status of a restore. By default, the restore has completed and n2 is unreachable. */
export const restoreStatus = (overrides: Partial<RestoreStatus> = {}): RestoreStatus => ({
  id: RESTORE_ID,
  kind: 'restore',
  name: RESTORE_SNAPSHOT,
  coordinator: 'n1',
  by: 'ada',
  startedAt: '2026-06-06T04:00:00.000Z',
  fromGeneration: 1,
  toGeneration: 2,
  phase: 'done',
  reason: null,
  reportedBy: 'n1',
  canUndo: true,
  counts: null,
  steps: [{ at: '2026-06-06T04:00:00.000Z', text: 'preparing' }],
  replicas: [
    { name: 'n1', isReachable: true, phase: 'done' },
    { name: 'n2', isReachable: false, phase: null },
  ],
  ...overrides,
});

/** Builds the pending review of a restore after the loss of the site. */
export const lostStateReview = () => restoreReview({ id: RESTORE_ID, newerState: 'lost' });

/** Creates the fake restore service of the public API. `record` logs a call and returns its result. */
export const fakeRestore = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['restore'] => ({
  plan: async (name) => record('restorePlan', [name], restorePlan()),
  apply: async (input, request) => record('restoreApply', [input, request], { id: RESTORE_ID }),
  undo: async (input, request) => record('restoreUndo', [input, request], { id: RESTORE_ID }),
  abort: async (id, by) => record('restoreAbort', [id, by], undefined),
  planUndo: async (id) => ({ id, preview: RESTORE_PREVIEW, consequences: ['All users are signed out.'] }),
  changes: async (query) => record('restoreChanges', [query], { changes: RESTORE_PREVIEW.changes, nextCursor: null }),
  accept: async ({ id, rollBack }, { actor }) =>
    record('restoreAccept', [id, rollBack], {
      review: restoreReview({ id, state: 'accepted', isOnHold: false, acceptedBy: actor.name }),
    }),
  status: async () => ({ restore: restoreStatus(), refused: null, review: null }),
});

/** Creates the fake restore operations of the replica listener. */
export const fakeRestoreReplica = (overrides: Partial<RestoreReplicaPort> = {}): RestoreReplicaPort => ({
  readiness: async (): Promise<RestoreReadiness> => ({
    name: 'n1',
    generation: 1,
    isLearner: false,
    caFingerprint: 'sha256:ab',
    formerCas: [],
    hasCaKey: true,
    clusterKeyId: 'k1',
    freeBytes: 10 ** 12,
    versions: { quorate: '0.1.0', etcd: '3.5.16' },
    problem: null,
    inProgress: null,
    undoable: null,
  }),
  handleOrder: async (): Promise<RestoreProgress> => ({ name: 'n1', id: RESTORE_ID, phase: 'preparing', reason: null }),
  progress: (id) => ({ name: 'n1', id, phase: null, reason: null }),
  getSnapshotToServe: () => '/nowhere',
  planLocally: async () => restorePlan(),
  previewLocally: async () => RESTORE_PREVIEW,
  applyForwarded: async ({ id }) => ({ id }),
  ...overrides,
});
