import type { RecordRestore } from '@quorate/core/api/record-restore';
import { redactRecord } from '@quorate/core/browse/redact';
import type { RestoreUnit, Selection } from './plan-restore';
import { type RecordRestoreRow, UNDO_SECONDS } from './store';

export const toRecordRestore = ({
  id,
  snapshot,
  selection,
  by,
  atMs,
  planned,
  written,
  undone,
  left,
}: RecordRestoreRow): RecordRestore => ({
  id,
  snapshot,
  selection,
  by,
  at: new Date(atMs).toISOString(),
  planned,
  written,
  undone,
  undoUntil: left === 0 ? null : new Date(atMs + UNDO_SECONDS * 1_000).toISOString(),
});

/** As it is listed: one path, "schedules/*", "12 records". */
export const selectionText = ({ paths = [], prefix }: Selection): string => {
  if (prefix !== undefined) return `${prefix}*`;
  return paths.length === 1 ? (paths[0] ?? '') : `${paths.length} records`;
};

const NAMED = 20;

/** Before and after for the audit log, without secrets: the values of one record, the paths of many. */
export const auditedUnits = (units: readonly RestoreUnit[]): { readonly before: unknown; readonly after: unknown } => {
  const [only] = units;
  if (units.length === 1 && only !== undefined) {
    const [write] = only.judged.writes;
    return { before: shown(only.path, only.live?.value ?? null), after: shown(only.path, write?.value ?? null) };
  }
  const of = (action: string) => units.filter(({ judged }) => judged.action === action).map(({ path }) => path);
  const made = of('create');
  const changed = of('change');
  return {
    before: { there: changed.length, absent: made.length },
    after: { made: made.length, changed: changed.length, records: [...made, ...changed].slice(0, NAMED) },
  };
};

const shown = (path: string, value: Uint8Array | null): unknown => {
  try {
    return value === null ? null : redactRecord(path, JSON.parse(Buffer.from(value).toString()));
  } catch {
    return 'not readable';
  }
};
