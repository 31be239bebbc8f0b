import { useState } from 'react';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import type { BulkAction } from './bulk-action';
import { BulkDialog } from './bulk-dialog';
import type { Selection } from './selection';

type BulkBarProps<Item> = {
  readonly selection: Selection<Item>;
  /** The singular name of the item type, such as "job". */
  readonly noun: string;
  readonly getName: (item: Item) => string;
  readonly actions: readonly BulkAction<Item>[];
  /** Whether a search or filter is active. If so, and nothing is selected, the actions apply to all listed items. */
  readonly isFiltered: boolean;
  readonly disabledReason: string | null;
  /** Called after an action has run, so that the list can be refetched. */
  readonly onSettled: () => void;
};

/**
 * The toolbar above a list, with a "select all" checkbox and the actions for the selected items. Keep it mounted while
 * the list is empty, so that the result dialog stays open.
 */
export const BulkBar = <Item,>({
  selection,
  noun,
  getName,
  actions,
  isFiltered,
  disabledReason,
  onSettled,
}: BulkBarProps<Item>) => {
  // Capture the items at the time of the click, because the list keeps changing.
  const [pending, setPending] = useState<{ readonly action: BulkAction<Item>; readonly items: readonly Item[] } | null>(
    null,
  );
  const { items, selected } = selection;
  const targets = selected.length === 0 && isFiltered ? items : selected;
  return (
    <>
      {items.length > 0 && (
        <div className="flex min-h-10 flex-wrap items-center gap-x-2 gap-y-1 border-b border-line px-4 py-1">
          <label className="mr-2 flex items-center gap-4 py-1 text-xs text-soft">
            <input
              type="checkbox"
              ref={(checkbox) => {
                if (checkbox) checkbox.indeterminate = selected.length > 0 && selected.length < items.length;
              }}
              checked={selected.length === items.length}
              onChange={(event) => selection.set(items, event.target.checked)}
              className="size-4 shrink-0 accent-accent"
            />
            {selected.length === 0
              ? `Select all ${formatCount(items.length)} listed`
              : `${formatCount(selected.length)} of ${formatCount(items.length)} selected`}
          </label>
          {actions.map((action) => {
            const applicable = targets.filter((item) => action.appliesTo?.(item) ?? true);
            return (
              applicable.length > 0 && (
                <Button
                  key={action.verb}
                  size="small"
                  icon={action.icon}
                  disabledReason={disabledReason}
                  onClick={() => setPending({ action, items: applicable })}
                >
                  {action.verb} {formatPlural(applicable.length, noun)}…
                </Button>
              )
            );
          })}
        </div>
      )}
      {pending && (
        <BulkDialog
          {...pending}
          noun={noun}
          getKey={selection.getKey}
          getName={getName}
          disabledReason={disabledReason}
          onSettled={() => {
            selection.clear();
            onSettled();
          }}
          onClose={() => setPending(null)}
        />
      )}
    </>
  );
};
