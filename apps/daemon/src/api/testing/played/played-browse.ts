/** What lies in a snapshot, and what has changed since: a few schedules, one of them gone and one changed. */
import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import type { PlannedRecord } from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../../platform/rpc/services';

const HOUR_MS = 3_600_000;
const LIVE = 'live';

/** By path: what the snapshot has, and what there is now; null: it is gone. */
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

const side = (name: string) => ({ name, revision: name === LIVE ? '48300' : '48211' });
const kindOf = (path: string): string => path.slice(0, path.lastIndexOf('/'));
const headOf = (path: string): RecordHead => ({
  path,
  kind: kindOf(path),
  sizeBytes: JSON.stringify(RECORDS[path]?.[0]).length,
  createRevision: '120',
  modRevision: '47900',
  isLeased: false,
});
const recordOf = (path: string, at: string): SnapshotRecord | null => {
  const value = RECORDS[path]?.[at === LIVE ? 1 : 0] ?? null;
  if (value === null) return null;
  return { ...headOf(path), form: 'json', value, problem: null, isRedacted: path.startsWith('access/credentials/') };
};

export const playBrowse = (
  others: Pick<ApiServices, 'browse' | 'recordRestore'>,
): Pick<ApiServices, 'browse' | 'recordRestore'> => ({
  browse: {
    ...others.browse,
    kinds: async (name) => ({
      snapshot: side(name),
      kinds: [...new Set(Object.keys(RECORDS).map(kindOf))].map((kind) => {
        const heads = Object.keys(RECORDS).filter((path) => kindOf(path) === kind);
        const bytes = heads.reduce((sum, path) => sum + headOf(path).sizeBytes, 0);
        return { kind, family: kind.split('/')[0] ?? kind, records: heads.length, bytes, isInternal: false };
      }),
    }),
    list: async ({ name, prefix, text = '' }) => {
      const found = Object.keys(RECORDS).filter((path) => path.startsWith(prefix) && path.includes(text));
      return { snapshot: side(name), records: found.map(headOf), searched: found.length, nextCursor: null };
    },
    show: async ({ name, path }) => {
      const record = recordOf(path, name);
      if (record === null)
        throw new AppError('NOT_FOUND', { message: `the backup does not contain the record ${path}` });
      return { snapshot: side(name), record };
    },
    diff: async ({ name, against, prefix, change }) => ({
      before: side(name),
      after: side(against),
      differences: CHANGED.filter((path) => path.startsWith(prefix))
        .map((path) => {
          const isGone = recordOf(path, LIVE) === null;
          return {
            path,
            kind: kindOf(path),
            change: isGone ? ('removed' as const) : ('changed' as const),
            before: headOf(path),
            after: isGone ? null : headOf(path),
          };
        })
        .filter((difference) => change === undefined || difference.change === change),
      searched: Object.keys(RECORDS).length,
      nextCursor: null,
    }),
    compare: async ({ name, against, path }) => ({
      before: side(name),
      after: side(against),
      records: { before: recordOf(path, name), after: recordOf(path, against) },
      fields: path === 'schedules/nightly' ? [{ field: 'timing.everyMs', before: HOUR_MS, after: 3 * HOUR_MS }] : [],
    }),
  },
  recordRestore: {
    ...others.recordRestore,
    plan: async ({ name }) => ({
      snapshot: side(name),
      live: side(LIVE),
      counts: { create: 1, change: 1, equal: 0, refused: 0 },
      records: CHANGED.map((path): PlannedRecord => {
        const isGone = recordOf(path, LIVE) === null;
        const fields = isGone ? [] : ['timing.everyMs'];
        return {
          path,
          kind: kindOf(path),
          action: isGone ? 'create' : 'change',
          reason: null,
          fields,
          snapshotRevision: '47900',
          liveRevision: isGone ? null : '48250',
        };
      }),
      refusedKinds: [],
      onlyLive: 0,
    }),
  },
});
