import type { RecordDifference } from '@quorate/core/api/browse';
import { formatBytes } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { changeStyles } from './change-styles';
import { PathText } from './record-row';

type DifferenceRowProps = { readonly difference: RecordDifference; readonly onOpen: (path: string) => void };

/**
 * A row of the comparison list, with the type of change and the sizes before and after. Clicking the row opens both
 * versions of the record.
 */
export const DifferenceRow = ({ difference: { path, kind, change, before, after }, onOpen }: DifferenceRowProps) => {
  const { tone, icon, label } = changeStyles[change];
  return (
    <div className="relative grid grid-cols-[6.5rem_minmax(0,1fr)] items-start gap-x-3 px-4 py-2 hover:bg-raised/60 md:grid-cols-[6.5rem_minmax(0,1fr)_10rem]">
      <StatusLabel tone={tone} icon={icon}>
        {label}
      </StatusLabel>
      <button
        type="button"
        aria-label={`${label}: record ${path}: compare versions`}
        onClick={() => onOpen(path)}
        className="min-w-0 truncate rounded-sm text-left font-mono text-xs leading-5 after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
        title={path}
      >
        <PathText path={path} kind={kind} />
      </button>
      <span className="col-start-2 text-xs leading-5 text-faint tabular-nums md:col-start-3 md:text-right">
        {[before, after].map((head) => (head === null ? '–' : formatBytes(head.sizeBytes))).join(' → ')}
      </span>
    </div>
  );
};
