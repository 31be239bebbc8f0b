import { useMemo, useState } from 'react';
import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { foldUnchanged, type SideLine } from './side-by-side';

/** The number of unchanged lines to show around each difference. */
const CONTEXT_LINES = 3;

type Names = { readonly before: string; readonly after: string };
type SideBySideViewProps = { readonly lines: readonly SideLine[]; readonly names: Names };

/**
 * Shows a diff of two versions of a record, in two columns or, on a narrow screen, in one. Long runs of unchanged lines
 * are collapsed.
 */
export const SideBySideView = ({ lines, names }: SideBySideViewProps) => {
  const blocks = useMemo(() => foldUnchanged(lines, CONTEXT_LINES), [lines]);
  const [expandedBlocks, setExpandedBlocks] = useState<ReadonlySet<number>>(new Set());
  const isNarrow = useMediaQuery(NARROW_SCREEN);
  const columns = isNarrow ? 1 : 2;
  const Line = isNarrow ? StackedLine : PairLine;
  return (
    <section
      aria-label="Side-by-side comparison, scrollable"
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable with the keyboard
      tabIndex={0}
      className="relative max-h-[70dvh] overflow-auto rounded-lg border border-line focus-visible:-outline-offset-2"
    >
      <table
        aria-label="Side-by-side comparison"
        className="w-full table-fixed border-collapse font-mono text-xs leading-5"
      >
        <thead className="text-left font-sans text-faint">
          <tr className="border-b border-line">
            {isNarrow ? (
              <th scope="col" className="px-3 py-1.5 font-medium wrap-anywhere">
                − {names.before}, + {names.after}
              </th>
            ) : (
              (['before', 'after'] as const).map((side) => (
                <th key={side} scope="col" className="px-3 py-1.5 font-medium wrap-anywhere">
                  {names[side]}
                </th>
              ))
            )}
          </tr>
        </thead>
        <tbody>
          {blocks.map(({ kind, from, lines: blockLines }) =>
            kind === 'folded' && !expandedBlocks.has(from) ? (
              <tr key={from} className="border-y border-line bg-raised">
                <td colSpan={columns} className="px-3 py-0.5 font-sans">
                  <Button
                    size="small"
                    variant="quiet"
                    onClick={() => setExpandedBlocks(new Set([...expandedBlocks, from]))}
                  >
                    Show {blockLines.length} unchanged lines
                  </Button>
                </td>
              </tr>
            ) : (
              // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified only by its position
              blockLines.map((line, index) => <Line key={from + index} line={line} />)
            ),
          )}
        </tbody>
      </table>
    </section>
  );
};

const PairLine = ({ line }: { readonly line: SideLine }) => (
  <tr className="align-top">
    <td className={`border-r border-line ${cellClasses} ${getCellColors(line, 'before')}`}>
      <Text line={line} side="before" />
    </td>
    <td className={`${cellClasses} ${getCellColors(line, 'after')}`}>
      <Text line={line} side="after" />
    </td>
  </tr>
);

const StackedLine = ({ line }: { readonly line: SideLine }) => (
  <tr>
    <td className="p-0">
      {line.mark === 'same' ? (
        <span className={`block ${cellClasses}`}>
          <Text line={line} side="after" />
        </span>
      ) : (
        (['before', 'after'] as const)
          .filter((side) => line[side] !== null)
          .map((side) => (
            <span key={side} className={`block ${cellClasses} ${getCellColors(line, side)}`}>
              <Text line={line} side={side} />
            </span>
          ))
      )}
    </td>
  </tr>
);

const cellClasses = 'px-3 py-px whitespace-pre-wrap wrap-anywhere';

type Side = 'before' | 'after';

const getCellColors = (line: SideLine, side: Side): string => {
  if (line.mark === 'same') return '';
  if (line[side] === null) return 'bg-raised';
  return side === 'before' ? 'bg-critical-soft text-critical' : 'bg-ok-soft text-ok';
};

/**
 * The text of one side of a line. A difference also has a sign and screen reader text, so that color is not its only
 * indicator.
 */
const Text = ({ line, side }: { readonly line: SideLine; readonly side: Side }) => {
  const text = line[side];
  if (text === null) return null;
  // Indent to align with the lines that start with a sign.
  if (line.mark === 'same') return `  ${text}`;
  const Mark = side === 'before' ? 'del' : 'ins';
  return (
    <>
      <span aria-hidden>{side === 'before' ? '− ' : '+ '}</span>
      <span className="sr-only">{side === 'before' ? 'before: ' : 'after: '}</span>
      <Mark className="no-underline">{text}</Mark>
      {line.isHidden && <span className="font-sans italic"> (hidden value changed)</span>}
    </>
  );
};
