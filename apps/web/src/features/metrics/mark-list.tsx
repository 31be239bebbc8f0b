import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { MARK_KINDS } from './marks';
import type { Marks } from './use-marks';

/** Lists the marks of the charts as collapsed text, newest first. */
export const MarkList = ({ marks, notes }: Marks) =>
  (marks.length > 0 || notes.length > 0) && (
    <details className="border-t border-line px-4 py-1 text-xs">
      <summary className="w-fit rounded-sm py-1 text-soft select-none">Events ({marks.length})</summary>
      {marks.length > 0 && (
        <ul
          aria-label="Marked in the charts"
          // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll the list
          tabIndex={0}
          className="flex max-h-36 flex-col gap-1.5 overflow-y-auto py-1"
        >
          {marks.map(({ id, atMs, kind, text }) => (
            <li key={id} className="flex flex-wrap items-baseline gap-x-3">
              <span className={`w-24 shrink-0 ${MARK_KINDS[kind].className}`}>
                <span className="font-bold">{MARK_KINDS[kind].label.slice(0, 1)}</span>
                {MARK_KINDS[kind].label.slice(1)}
              </span>
              <span className="text-soft tabular-nums">
                <TimeText at={new Date(atMs).toISOString()} />
              </span>
              <span className="wrap-anywhere">
                <TextWithTimes text={text} />
              </span>
            </li>
          ))}
        </ul>
      )}
      {notes.length > 0 && <p className="py-1 text-faint">{notes.join(' ')}</p>}
    </details>
  );
