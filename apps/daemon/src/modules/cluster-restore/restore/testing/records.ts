import type { RestoreOperation, RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';

export const RESTORE_ID = '00112233445566aa';

/** Returns a test restore of three replicas, which n0 coordinates. */
export const restoreOperation = (operationOverrides: Partial<RestoreOperation> = {}): RestoreOperation => ({
  id: RESTORE_ID,
  kind: 'restore',
  undoes: null,
  coordinator: 'n0',
  by: 'ada',
  requester: null,
  startedAtMs: 1,
  source: { name: 'quorate-20260606T031500Z.db', sha256: 'ab'.repeat(32), sizeBytes: 1, revision: '7', keys: null },
  voters: ['n0', 'n1', 'n2'].map((name) => ({
    name,
    peerUrl: `https://${name}:2380`,
    replicaUrl: `https://${name}:8443`,
  })),
  clusterToken: 'token',
  fromGeneration: 1,
  toGeneration: 2,
  ...operationOverrides,
});

/** Returns a journal record for the test restore, in the phase `prepared` by default. */
export const restoreRecord = (
  operationOverrides: Partial<RestoreOperation> = {},
  recordOverrides: Partial<RestoreRecord> = {},
): RestoreRecord => ({
  v: 1,
  operation: restoreOperation(operationOverrides),
  phase: 'prepared',
  reason: null,
  steps: [],
  isReported: false,
  endedBy: null,
  counts: null,
  failures: 0,
  earlier: [],
  ...recordOverrides,
});
