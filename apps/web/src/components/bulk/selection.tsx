'use client';

import { type ReactNode, useState } from 'react';

export type Selection<Item> = {
  /** All that can be selected. */
  readonly items: readonly Item[];
  /** Of those that are listed now: what has left the list is not acted on unseen. */
  readonly chosen: readonly Item[];
  readonly keyOf: (item: Item) => string;
  readonly has: (item: Item) => boolean;
  readonly set: (items: readonly Item[], isChosen: boolean) => void;
  readonly clear: () => void;
};

/** Which rows of a list are ticked. */
export const useSelection = <Item,>(items: readonly Item[], keyOf: (item: Item) => string): Selection<Item> => {
  const [keys, setKeys] = useState<ReadonlySet<string>>(new Set());
  const has = (item: Item): boolean => keys.has(keyOf(item));
  return {
    items,
    chosen: items.filter(has),
    keyOf,
    has,
    set: (some, isChosen) => {
      const next = new Set(keys);
      for (const item of some) next[isChosen ? 'add' : 'delete'](keyOf(item));
      setKeys(next);
    },
    clear: () => setKeys(new Set()),
  };
};

type SelectableProps<Item> = {
  readonly selection: Selection<Item>;
  /** Null: this row cannot be selected, and keeps the room. */
  readonly item: Item | null;
  /** "the job 01h…". */
  readonly name: string;
  readonly children: ReactNode;
};

/** A row with its tick before it. */
export const Selectable = <Item,>({ selection, item, name, children }: SelectableProps<Item>) => (
  <div className={`flex ${item !== null && selection.has(item) ? 'bg-raised' : ''}`}>
    {item === null ? (
      <span className="w-8 shrink-0" />
    ) : (
      <span className="flex w-8 shrink-0 items-center justify-end">
        <Tick selection={selection} item={item} name={name} />
      </span>
    )}
    <div className="min-w-0 grow">{children}</div>
  </div>
);

/** The tick alone. */
export const Tick = <Item,>({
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
