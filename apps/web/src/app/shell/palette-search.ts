/** Something the palette can do. `words` is searched too and not shown. */
export type PaletteItem = {
  readonly id: string;
  readonly group: string;
  readonly label: string;
  readonly words?: string /** One of very many: shown only when it is asked for. */;
  readonly isRare?: boolean;
};

/** The items that hold every word of the text, those that begin with it first, then those that show it; all but the rare ones for an empty text. Order within is kept. Pure. */
export const searchItems = <Item extends PaletteItem>(items: readonly Item[], text: string): readonly Item[] => {
  const query = text.trim().toLowerCase();
  const words = query.split(/\s+/).filter((word) => word !== '');
  const found = items.filter((item) => {
    const searched = `${item.label} ${item.words ?? ''} ${item.group}`.toLowerCase();
    return words.every((word) => searched.includes(word));
  });
  const rank = ({ label, isRare }: Item): number => {
    const at = label.toLowerCase().indexOf(query);
    return (isRare ? 3 : 0) + (at === -1 ? 2 : Math.min(at, 1));
  };
  return query === '' ? found.filter(({ isRare }) => !isRare) : found.toSorted((one, other) => rank(one) - rank(other));
};
