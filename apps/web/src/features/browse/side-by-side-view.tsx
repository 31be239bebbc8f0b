'use client';

import { useMemo, useState } from 'react';
import { NARROW, useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { foldSame, type SideLine } from './side-by-side';

/** Equal lines that stay around a difference. */
const AROUND = 3;

type Names = { readonly before: string; readonly after: string };
type SideBySideViewProps = { readonly lines: readonly SideLine[]; readonly names: Names };

/** Two versions of a record: beside each other where there is room, below each other where there is not. What differs is marked, and said. */
export const SideBySideView = ({ lines, names }: SideBySideViewProps) => {
  const blocks = useMemo(() => foldSame(lines, AROUND), [lines]);
  const [open, setOpen] = useState<ReadonlySet<number>>(new Set());
  const isNarrow = useMediaQuery(NARROW);
  const columns = isNarrow ? 1 : 2;
  return (
    <section
      aria-label="Side-by-side comparison, scrollable"
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard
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
          {blocks.map(({ kind, from, lines: own }) =>
            kind === 'folded' && !open.has(from) ? (
              <tr key={from} className="border-y border-line bg-raised">
                <td colSpan={columns} className="px-3 py-0.5 font-sans">
                  <Button size="small" look="quiet" onClick={() => setOpen(new Set([...open, from]))}>
                    Show {own.length} unchanged lines
                  </Button>
                </td>
              </tr>
            ) : (
              // biome-ignore lint/suspicious/noArrayIndexKey: a line has no name but its place
              own.map((line, at) =>
                isNarrow ? <StackedLine key={from + at} line={line} /> : <PairLine key={from + at} line={line} />,
              )
            ),
          )}
        </tbody>
      </table>
    </section>
  );
};

const PairLine = ({ line }: { readonly line: SideLine }) => (
  <tr className="align-top">
    <td className={`border-r border-line ${cell} ${lookOf(line, 'before')}`}>
      <Text line={line} side="before" />
    </td>
    <td className={`${cell} ${lookOf(line, 'after')}`}>
      <Text line={line} side="after" />
    </td>
  </tr>
);

const StackedLine = ({ line }: { readonly line: SideLine }) => (
  <tr>
    <td className="p-0">
      {line.mark === 'same' ? (
        <span className={`block ${cell}`}>
          <Text line={line} side="after" />
        </span>
      ) : (
        (['before', 'after'] as const)
          .filter((side) => line[side] !== null)
          .map((side) => (
            <span key={side} className={`block ${cell} ${lookOf(line, side)}`}>
              <Text line={line} side={side} />
            </span>
          ))
      )}
    </td>
  </tr>
);

const cell = 'px-3 py-px whitespace-pre-wrap wrap-anywhere';

type Side = 'before' | 'after';

const lookOf = (line: SideLine, side: Side): string => {
  if (line.mark === 'same') return '';
  if (line[side] === null) return 'bg-raised';
  return side === 'before' ? 'bg-critical-soft text-critical' : 'bg-ok-soft text-ok';
};

/** A sign and a word with what differs: never the colour alone. */
const Text = ({ line, side }: { readonly line: SideLine; readonly side: Side }) => {
  const text = line[side];
  if (text === null) return null;
  // As far in as the lines with a sign.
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
