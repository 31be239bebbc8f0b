'use client';

import { useState } from 'react';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import type { BulkAction } from './bulk-action';
import { BulkDialog } from './bulk-dialog';
import type { Selection } from './selection';

type BulkBarProps<Item> = {
  readonly selection: Selection<Item>;
  /** "job". */
  readonly noun: string;
  readonly nameOf: (item: Item) => string;
  readonly actions: readonly BulkAction<Item>[];
  /** A search or a filter has chosen already: while nothing is ticked, the actions are for all that are listed. */
  readonly isNarrowed: boolean;
  readonly refusal: string | null;
  /** Something may have changed. */
  readonly onSettled: () => void;
};

/** Above a list: ticks all of it, and offers what can be done with those that are ticked. Keep it mounted while the list is empty: its report stays. */
export const BulkBar = <Item,>({
  selection,
  noun,
  nameOf,
  actions,
  isNarrowed,
  refusal,
  onSettled,
}: BulkBarProps<Item>) => {
  // As they were at the click: the list goes on changing.
  const [doing, setDoing] = useState<{ readonly action: BulkAction<Item>; readonly items: readonly Item[] } | null>(
    null,
  );
  const { items, chosen } = selection;
  const meant = chosen.length === 0 && isNarrowed ? items : chosen;
  return (
    <>
      {items.length > 0 && (
        <div className="flex min-h-10 flex-wrap items-center gap-x-2 gap-y-1 border-b border-line px-4 py-1">
          <label className="mr-2 flex items-center gap-4 py-1 text-xs text-soft">
            <input
              type="checkbox"
              ref={(box) => {
                if (box) box.indeterminate = chosen.length > 0 && chosen.length < items.length;
              }}
              checked={chosen.length === items.length}
              onChange={(event) => selection.set(items, event.target.checked)}
              className="size-4 shrink-0 accent-accent"
            />
            {chosen.length === 0
              ? `Select all ${formatCount(items.length)} listed`
              : `${formatCount(chosen.length)} of ${formatCount(items.length)} selected`}
          </label>
          {actions.map((action) => {
            const some = meant.filter((item) => action.appliesTo?.(item) ?? true);
            return (
              some.length > 0 && (
                <Button
                  key={action.verb}
                  size="small"
                  icon={action.icon}
                  disabledReason={refusal}
                  onClick={() => setDoing({ action, items: some })}
                >
                  {action.verb} {formatPlural(some.length, noun)}…
                </Button>
              )
            );
          })}
        </div>
      )}
      {doing && (
        <BulkDialog
          {...doing}
          noun={noun}
          keyOf={selection.keyOf}
          nameOf={nameOf}
          refusal={refusal}
          onSettled={() => {
            selection.clear();
            onSettled();
          }}
          onClose={() => setDoing(null)}
        />
      )}
    </>
  );
};
