// The row selection state and checkboxes for lists that support bulk actions.

import { type ReactNode, useState } from 'react';

export type Selection<Item> = {
  /** All selectable items. */
  readonly items: readonly Item[];
  /**
   * The selected items that are currently listed. Items that have left the list are excluded, so that no action affects
   * a hidden item.
   */
  readonly selected: readonly Item[];
  readonly getKey: (item: Item) => string;
  readonly has: (item: Item) => boolean;
  readonly set: (items: readonly Item[], isSelected: boolean) => void;
  readonly clear: () => void;
};

/** Tracks which rows of a list are selected. */
export const useSelection = <Item,>(items: readonly Item[], getKey: (item: Item) => string): Selection<Item> => {
  const [keys, setKeys] = useState<ReadonlySet<string>>(new Set());
  const has = (item: Item): boolean => keys.has(getKey(item));
  return {
    items,
    selected: items.filter(has),
    getKey,
    has,
    set: (changedItems, isSelected) => {
      const next = new Set(keys);
      for (const item of changedItems) next[isSelected ? 'add' : 'delete'](getKey(item));
      setKeys(next);
    },
    clear: () => setKeys(new Set()),
  };
};

type SelectableProps<Item> = {
  readonly selection: Selection<Item>;
  /** The row's item, or null if the row is not selectable. The space for the checkbox is kept. */
  readonly item: Item | null;
  /** Describes the item in the checkbox's accessible name, such as "the job 01h…". */
  readonly name: string;
  readonly children: ReactNode;
};

/** A list row with a selection checkbox in front of it. */
export const Selectable = <Item,>({ selection, item, name, children }: SelectableProps<Item>) => (
  <div className={`flex ${item !== null && selection.has(item) ? 'bg-raised' : ''}`}>
    {item === null ? (
      <span className="w-8 shrink-0" />
    ) : (
      <span className="flex w-8 shrink-0 items-center justify-end">
        <SelectionCheckbox selection={selection} item={item} name={name} />
      </span>
    )}
    <div className="min-w-0 grow">{children}</div>
  </div>
);

export const SelectionCheckbox = <Item,>({
  selection,
  item,
  name,
}: {
  readonly selection: Selection<Item>;
  readonly item: Item;
  readonly name: string;
}) => (
  <input
    type="checkbox"
    aria-label={`Select ${name}`}
    checked={selection.has(item)}
    onChange={(event) => selection.set([item], event.target.checked)}
    className="size-4 shrink-0 accent-accent"
  />
);

/** The checkbox that selects all listed items. */
export const SelectAllCheckbox = <Item,>({ selection }: { readonly selection: Selection<Item> }) => {
  const { items, selected } = selection;
  return (
    <input
      type="checkbox"
      aria-label={`Select all ${items.length} listed`}
      ref={(checkbox) => {
        if (checkbox) checkbox.indeterminate = selected.length > 0 && selected.length < items.length;
      }}
      checked={selected.length === items.length}
      onChange={(event) => selection.set(items, event.target.checked)}
      className="size-4 shrink-0 accent-accent"
    />
  );
};
