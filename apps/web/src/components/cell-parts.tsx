// Parts of a table cell that keep its row on one line.

import type { Metadata } from '@quorate/core/resources/metadata';
import { Tag, TriangleAlert } from 'lucide-react';
import type { ReactNode } from 'react';
import { Tooltip } from '../ui/tooltip';

const ICON_BUTTON = 'inline-grid size-6 shrink-0 place-items-center rounded-full sm:-my-1';

/** Lays out its children in one line, except in the cards on a phone. */
export const CellLine = ({ children }: { readonly children: ReactNode }) => (
  <span className="inline-flex max-w-full items-center gap-x-1.5 gap-y-2 align-top max-sm:flex-wrap sm:whitespace-nowrap [&>a]:-my-0.5 [&>a]:py-0.5">
    {children}
  </span>
);

/** A warning that is cut off at the end of the line. Hovering, focusing or tapping it shows the whole text. */
export const CellWarning = ({ text }: { readonly text: string | null | undefined }) =>
  text ? (
    <Tooltip text={text} opensOnClick>
      <button
        type="button"
        className="inline-flex min-h-6 max-w-44 min-w-0 items-center gap-1 text-left text-xs text-warning sm:-my-1 sm:max-2xl:max-w-28"
      >
        <TriangleAlert aria-hidden className="size-3.5 shrink-0" />
        <span className="max-sm:line-clamp-3 sm:truncate">{text}</span>
      </button>
    </Tooltip>
  ) : null;

/** An icon with the description and the labels of a resource. Renders nothing if it has neither. */
export const MetadataMark = ({ metadata: { fullName, description, labels } }: { readonly metadata: Metadata }) => {
  const pairs = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  const text = [description, pairs.join(', ')].filter(Boolean).join(' · ');
  return text === '' ? null : (
    <Tooltip text={text} opensOnClick>
      <button type="button" className={`${ICON_BUTTON} text-faint hover:text-ink`}>
        <Tag aria-hidden className="size-3.5" />
        <span className="sr-only">{`Description and labels of ${fullName}: ${text}`}</span>
      </button>
    </Tooltip>
  );
};
