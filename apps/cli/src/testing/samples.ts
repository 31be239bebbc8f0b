/** Test data that several files use. */

import type { Job } from '@quorate/core/api/jobs';
import type { RestoreStatus } from '@quorate/core/api/restore';
import type { Task } from '@quorate/core/api/tasks';
import { isJobFinished } from '@quorate/core/jobs/phase';

/** Builds a job. The default is a queued HTTP request. */
export const job = (overrides: Partial<Job> = {}): Job => ({
  id: 'jobone01',
  kind: 'http.request',
  queue: 'default',
  phase: 'queued',
  isCancelable: !isJobFinished(overrides.phase ?? 'queued'),
  project: null,
  priority: 5,
  payload: { url: 'https://example.net' },
  attempts: 0,
  maxAttempts: 25,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  runAt: null,
  startedAt: null,
  endedAt: null,
  uniqueKey: null,
  after: [],
  replica: null,
  waitsFor: null,
  progress: null,
  result: null,
  error: null,
  history: [],
  ...overrides,
});

/** Returns the token in the headers that `useRealApi` provides for a role. */
export const getToken = ({ authorization }: { readonly authorization: string }): string =>
  authorization.replace('Bearer ', '');

/** Builds a running operation. */
export const task = (overrides: Partial<Task> = {}): Task => ({
  ...{ id: '0123456789abcdef', type: 'operation', kind: 'host.update', title: 'Update of n1', state: 'running' },
  ...{ subject: null, group: 'hosts', steps: [], detail: null, percent: null, notes: [], failure: null, result: {} },
  ...{ isCanceling: false, canCancel: true, canResume: false, startedBy: 'ada', startedAt: null, endedAt: null },
  ...overrides,
});

export const restoreStatus = (overrides: Partial<RestoreStatus> = {}): RestoreStatus => ({
  id: '00112233445566aa',
  kind: 'restore',
  name: 'quorate-20260606T031500Z.db',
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
