/**
 * The fake replica's services for browsing a backup and restoring records. The backup contains a user and two
 * schedules. Since the backup, one schedule was deleted and the other was changed.
 */
import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import type { PlannedRecord } from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../../platform/rpc/services';

const HOUR_MS = 3_600_000;
const LIVE = 'live';

/** For each record path, the value in the backup and the live value. Null means that the record was deleted. */
const RECORDS: Readonly<Record<string, readonly [then: SnapshotRecord['value'], now: SnapshotRecord['value']]>> = {
  'access/credentials/01k9ada': [
    { v: 1, id: '01k9ada', password: '[redacted]', epoch: 1 },
    { v: 1, id: '01k9ada', password: '[redacted]', epoch: 1 },
  ],
  'access/users/01k9ada': [
    { v: 1, userName: 'ada', role: 'admin' },
    { v: 1, userName: 'ada', role: 'admin' },
  ],
  'schedules/gone': [{ v: 1, name: 'gone', timing: { everyMs: 2 * HOUR_MS }, job: { kind: 'mail.send' } }, null],
  'schedules/nightly': [
    { v: 1, name: 'nightly', timing: { everyMs: HOUR_MS }, job: { kind: 'mail.send' } },
    { v: 1, name: 'nightly', timing: { everyMs: 3 * HOUR_MS }, job: { kind: 'mail.send' } },
  ],
};
const CHANGED = ['schedules/gone', 'schedules/nightly'];

const recordSource = (name: string) => ({ name, revision: name === LIVE ? '48300' : '48211' });
const getKind = (path: string): string => path.slice(0, path.lastIndexOf('/'));
const getRecordHead = (path: string): RecordHead => ({
  path,
  kind: getKind(path),
  sizeBytes: JSON.stringify(RECORDS[path]?.[0]).length,
  createRevision: '120',
  modRevision: '47900',
  isLeased: false,
});
const getRecord = (path: string, source: string): SnapshotRecord | null => {
  const value = RECORDS[path]?.[source === LIVE ? 1 : 0] ?? null;
  if (value === null) return null;
  return {
    ...getRecordHead(path),
    form: 'json',
    value,
    problem: null,
    isRedacted: path.startsWith('access/credentials/'),
  };
};

/** Adds the sample records to the read operations of the `base` services. */
export const createFakeBrowse = (
  base: Pick<ApiServices, 'browse' | 'recordRestore'>,
): Pick<ApiServices, 'browse' | 'recordRestore'> => ({
  browse: {
    ...base.browse,
    kinds: async (name) => ({
      snapshot: recordSource(name),
      kinds: [...new Set(Object.keys(RECORDS).map(getKind))].map((kind) => {
        const paths = Object.keys(RECORDS).filter((path) => getKind(path) === kind);
        const bytes = paths.reduce((sum, path) => sum + getRecordHead(path).sizeBytes, 0);
        return { kind, family: kind.split('/')[0] ?? kind, records: paths.length, bytes, isInternal: false };
      }),
    }),
    list: async ({ name, prefix, text = '' }) => {
      const found = Object.keys(RECORDS).filter((path) => path.startsWith(prefix) && path.includes(text));
      return {
        snapshot: recordSource(name),
        records: found.map(getRecordHead),
        searched: found.length,
        nextCursor: null,
      };
    },
    show: async ({ name, path }) => {
      const record = getRecord(path, name);
      if (record === null)
        throw new AppError('NOT_FOUND', { message: `the backup does not contain the record ${path}` });
      return { snapshot: recordSource(name), record };
    },
    diff: async ({ name, against, prefix, change }) => ({
      before: recordSource(name),
      after: recordSource(against),
      differences: CHANGED.filter((path) => path.startsWith(prefix))
        .map((path) => {
          const isDeleted = getRecord(path, LIVE) === null;
          return {
            path,
            kind: getKind(path),
            change: isDeleted ? ('removed' as const) : ('changed' as const),
            before: getRecordHead(path),
            after: isDeleted ? null : getRecordHead(path),
          };
        })
        .filter((difference) => change === undefined || difference.change === change),
      searched: Object.keys(RECORDS).length,
      nextCursor: null,
    }),
    compare: async ({ name, against, path }) => ({
      before: recordSource(name),
      after: recordSource(against),
      records: { before: getRecord(path, name), after: getRecord(path, against) },
      fields: path === 'schedules/nightly' ? [{ field: 'timing.everyMs', before: HOUR_MS, after: 3 * HOUR_MS }] : [],
    }),
  },
  recordRestore: {
    ...base.recordRestore,
    plan: async ({ name }) => ({
      snapshot: recordSource(name),
      live: recordSource(LIVE),
      counts: { create: 1, change: 1, equal: 0, refused: 0 },
      records: CHANGED.map((path): PlannedRecord => {
        const isDeleted = getRecord(path, LIVE) === null;
        const fields = isDeleted ? [] : ['timing.everyMs'];
        return {
          path,
          kind: getKind(path),
          action: isDeleted ? 'create' : 'change',
          reason: null,
          fields,
          snapshotRevision: '47900',
          liveRevision: isDeleted ? null : '48250',
        };
      }),
      rejectedKinds: [],
      onlyLive: 0,
    }),
  },
});
