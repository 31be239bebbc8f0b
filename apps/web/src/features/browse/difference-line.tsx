import type { RecordDifference } from '@quorate/core/api/browse';
import { formatBytes } from '../../lib/format';
import { ToneMark } from '../../ui/tone-mark';
import { changeLooks } from './change-looks';
import { PathText } from './record-line';

type DifferenceLineProps = { readonly difference: RecordDifference; readonly onOpen: (path: string) => void };

/** One difference in a row: what has changed, and the sizes. The whole row opens both sides. */
export const DifferenceLine = ({ difference: { path, kind, change, before, after }, onOpen }: DifferenceLineProps) => {
  const { tone, icon, words } = changeLooks[change];
  return (
    <div className="relative grid grid-cols-[6.5rem_minmax(0,1fr)] items-start gap-x-3 px-4 py-2 hover:bg-raised/60 md:grid-cols-[6.5rem_minmax(0,1fr)_10rem]">
      <ToneMark tone={tone} icon={icon}>
        {words}
      </ToneMark>
      <button
        type="button"
        aria-label={`${words}: record ${path}: compare versions`}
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
