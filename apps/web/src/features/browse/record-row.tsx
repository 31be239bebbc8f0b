import type { RecordHead } from '@quorate/core/api/browse';
import { formatBytes, formatCount } from '../../lib/format';

type RecordRowProps = { readonly record: RecordHead; readonly onOpen: (path: string) => void };

/** A row of the backup browser's record list. Clicking the row opens the record. */
export const RecordRow = ({ record: { path, kind, sizeBytes, modRevision, isLeased }, onOpen }: RecordRowProps) => (
  <div className="relative grid grid-cols-[minmax(0,1fr)_auto] items-baseline gap-x-3 px-4 py-2 hover:bg-raised/60 md:grid-cols-[minmax(0,1fr)_4rem_5rem_9rem]">
    <button
      type="button"
      aria-label={`Record ${path}: details`}
      onClick={() => onOpen(path)}
      className="min-w-0 truncate rounded-sm text-left font-mono text-xs leading-5 after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
      title={path}
    >
      <PathText path={path} kind={kind} />
    </button>
    <span className="hidden text-xs text-faint md:block">{isLeased && 'leased'}</span>
    <span className="text-right text-xs text-soft tabular-nums">{formatBytes(sizeBytes)}</span>
    <span className="hidden text-right text-xs text-faint tabular-nums md:block">
      revision {formatCount(modRevision)}
    </span>
  </div>
);

/** Shows a record's path with the kind prefix dimmed, so that the distinguishing part stands out. */
export const PathText = ({ path, kind }: { readonly path: string; readonly kind: string }) => {
  const prefixLength = path.startsWith(`${kind}/`) ? kind.length + 1 : 0;
  return (
    <>
      {prefixLength > 0 && <span className="text-faint">{path.slice(0, prefixLength)}</span>}
      {path.slice(prefixLength)}
    </>
  );
};
