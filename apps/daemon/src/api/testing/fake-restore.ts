/** A restore as hand-made ports answer it. */
import type { RestorePlan, RestoreStatus } from '@quorate/core/api/restore';
import type { RestoreProgress, RestoreReadiness } from '@quorate/core/restore/wire';
import type { ApiServices } from '../../platform/rpc/services';
import type { RestoreReplicaPort } from '../ports';

export const RESTORE_ID = '00112233445566aa';
export const RESTORE_SNAPSHOT = 'quorate-20260606T031500Z.db';

export const restorePlan = (part: Partial<RestorePlan> = {}): RestorePlan => ({
  name: RESTORE_SNAPSHOT,
  takenAt: '2026-06-06T03:15:00.000Z',
  sizeBytes: 20_480,
  revision: '7',
  replicas: ['n1', 'n2', 'n3'],
  checks: [
    {
      check: 'file',
      replica: null,
      outcome: 'passed',
      detail: "the snapshot's embedded SHA-256 checksum is valid",
      fix: null,
    },
    { check: 'replica', replica: 'n2', outcome: 'passed', detail: 'reachable', fix: null },
  ],
  changes: [{ kind: 'jobs', inSnapshot: 3, now: 5, lost: 4, returning: 2 }],
  consequences: ['All users are signed out.'],
  isAllowed: true,
  ...part,
});

export const restoreStatus = (part: Partial<RestoreStatus> = {}): RestoreStatus => ({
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
  ...part,
});

export const fakeRestore = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['restore'] => ({
  plan: async (name) => record('restorePlan', [name], restorePlan()),
  apply: async (input, click) => record('restoreApply', [input, click], { id: RESTORE_ID }),
  undo: async (input, click) => record('restoreUndo', [input, click], { id: RESTORE_ID }),
  abort: async (id, by) => record('restoreAbort', [id, by], undefined),
  status: async () => ({ restore: restoreStatus(), refused: null }),
});

export const fakeRestoreReplica = (part: Partial<RestoreReplicaPort> = {}): RestoreReplicaPort => ({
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
    underWay: null,
    undoable: null,
  }),
  obey: async (): Promise<RestoreProgress> => ({ name: 'n1', id: RESTORE_ID, phase: 'preparing', reason: null }),
  progress: (id) => ({ name: 'n1', id, phase: null, reason: null }),
  fileFor: () => '/nowhere',
  planHere: async () => restorePlan(),
  applyHere: async ({ id }) => ({ id }),
  ...part,
});
