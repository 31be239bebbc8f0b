// Formats a restore of individual records for the API and the audit log.

import type { RecordRestore } from '@quorate/core/api/record-restore';
import { redactRecord } from '@quorate/core/browse/redact';
import type { RestoreUnit, Selection } from './plan-restore';
import { type RestoreProgressRecord, UNDO_SECONDS } from './store';

/** Converts a stored restore to its API form. `undoUntil` is null if nothing is left to undo. */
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
}: RestoreProgressRecord): RecordRestore => ({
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

/** Formats a selection for display, as a single path, "schedules/*" or "12 records". */
export const formatSelection = ({ paths = [], prefix }: Selection): string => {
  if (prefix !== undefined) return `${prefix}*`;
  return paths.length === 1 ? (paths[0] ?? '') : `${paths.length} records`;
};

const MAX_LISTED_PATHS = 20;

/**
 * Returns the audit log's `before` and `after` values: the redacted values for a single record, or counts and paths for
 * several.
 */
export const toAuditChange = (units: readonly RestoreUnit[]): { readonly before: unknown; readonly after: unknown } => {
  const [only] = units;
  if (units.length === 1 && only !== undefined) {
    const [write] = only.evaluation.writes;
    return {
      before: toRedactedValue(only.path, only.live?.value ?? null),
      after: toRedactedValue(only.path, write?.value ?? null),
    };
  }
  const pathsWithAction = (action: string) =>
    units.filter(({ evaluation }) => evaluation.action === action).map(({ path }) => path);
  const created = pathsWithAction('create');
  const changed = pathsWithAction('change');
  return {
    before: { existing: changed.length, absent: created.length },
    after: {
      created: created.length,
      changed: changed.length,
      records: [...created, ...changed].slice(0, MAX_LISTED_PATHS),
    },
  };
};

const toRedactedValue = (path: string, value: Uint8Array | null): unknown => {
  try {
    return value === null ? null : redactRecord(path, JSON.parse(Buffer.from(value).toString()));
  } catch {
    return 'not readable';
  }
};
