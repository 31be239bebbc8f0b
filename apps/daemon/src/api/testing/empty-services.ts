/** Fake services that contain no data: lists are empty and lookups fail. `fakeServices` uses them as defaults. */
import { combineChainReports } from '@quorate/core/audit/chain';
import { AppError } from '@quorate/core/errors/app-error';
import type { BrowseService } from '../../modules/cluster-backups/browse/browse';
import type { RecordRestoreService } from '../../modules/cluster-backups/record-restore/record-restore';
import type { PolicyEditor } from '../../modules/cluster-backups/snapshots/edit-policy';
import type { ExternalWorkers } from '../../modules/jobs/external-workers/external-workers';
import type { JobsService } from '../../modules/jobs/queue/jobs-service';
import type { QueueSettings } from '../../modules/jobs/queue/queue-settings';
import type { Schedules } from '../../modules/jobs/schedules/schedules';
import type { ApiServices, MutationService } from '../../platform/rpc/services';

const noJob = async (request: string | { readonly id: string }): Promise<never> => {
  const id = typeof request === 'string' ? request : request.id;
  throw new AppError('NOT_FOUND', { message: `job ${id} does not exist` });
};
const noJobs: JobsService = {
  enqueue: async () => [],
  enqueueBatch: async () => [],
  show: noJob,
  log: noJob,
  watchLog: async function* ({ id }) {
    yield await noJob(id);
  },
  watch: async function* (id) {
    yield await noJob(id);
  },
  list: async () => ({ jobs: [], nextCursor: null }),
  wait: async () => ({ jobs: [], rejected: [] }),
  getKinds: async () => [],
  cancel: noJob,
  retry: noJob,
  remove: noJob,
  tasks: async () => ({ active: [], failed: [], isPartial: false }),
  queues: async () => [],
};

const noWorker = async (): Promise<never> => {
  throw new AppError('WORKER_UNKNOWN', { message: 'the worker does not exist' });
};
const noWorkers: ExternalWorkers = {
  register: noWorker,
  list: async () => ({ workers: [], nextCursor: null, total: 0 }),
  claim: noWorker,
  sync: noWorker,
  heartbeat: noWorker,
  progress: noWorker,
  end: noWorker,
  unregister: noWorker,
};

const noQueue = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the queue does not exist' });
};
const noQueues: QueueSettings = { change: noQueue, pause: noQueue, resume: noQueue, drain: noQueue };

const noSchedule = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the schedule does not exist' });
};
const noSchedules: Schedules = {
  put: noSchedule,
  check: noSchedule,
  listRecords: async () => [],
  get: noSchedule,
  list: async () => ({ schedules: [], unreadable: [], nextCursor: null, total: 0 }),
  pause: noSchedule,
  resume: noSchedule,
  remove: noSchedule,
  run: noSchedule,
};

const noSnapshot = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the backup does not exist' });
};
const noBackups: ApiServices['backups'] = {
  list: async () => ({ snapshots: [], nextCursor: null, total: 0 }),
  show: noSnapshot,
  status: async () => ({
    replicas: [],
    newestVerifiedAgeMs: null,
    newestOffHostAgeMs: null,
    targetAgeMs: null,
    restoreMs: null,
  }),
  create: noSnapshot,
  verify: noSnapshot,
  fetch: noSnapshot,
  remove: noSnapshot,
  listDeleted: async () => ({ snapshots: [] }),
  undelete: noSnapshot,
  purge: noSnapshot,
  download: noSnapshot,
  upload: noSnapshot,
  openFile: noSnapshot,
  openManifest: noSnapshot,
  receive: noSnapshot,
};

const noBackupPolicy: PolicyEditor = { get: noSnapshot, preview: noSnapshot, set: noSnapshot, reset: noSnapshot };

const noBrowse: BrowseService = {
  kinds: noSnapshot,
  list: noSnapshot,
  show: noSnapshot,
  diff: noSnapshot,
  compare: noSnapshot,
  lastSeen: noSnapshot,
};

const noRecordRestore: RecordRestoreService = {
  plan: noSnapshot,
  apply: noSnapshot,
  undo: noSnapshot,
  list: async () => ({ restores: [] }),
};

/** Runs every mutation directly, without idempotency or audit logging. */
const unrecordedMutations: MutationService = {
  run: async (_mutation, run) =>
    (await run({ idempotency: { seed: () => Buffer.alloc(32, 7), isRetry: false } })).outcome,
  recordRejection: async () => undefined,
  auditText: (_procedure, value) => (value === undefined ? null : JSON.stringify(value)),
};

const emptyAudit: ApiServices['audit'] = {
  list: async () => ({ entries: [], nextCursor: null, searched: 0 }),
  export: async function* () {},
  verify: async () => combineChainReports([]),
};

/** The services without any data or limits. */
export const emptyServices = {
  jobs: noJobs,
  workers: noWorkers,
  queues: noQueues,
  schedules: noSchedules,
  backups: noBackups,
  backupPolicy: noBackupPolicy,
  browse: noBrowse,
  recordRestore: noRecordRestore,
  mutations: unrecordedMutations,
  audit: emptyAudit,
  cpu: { find: () => null },
  writes: { enter: () => ({ leave: () => undefined }) },
} satisfies Partial<ApiServices>;
