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
  const rank = ({ label, words: keywords = '', isRare }: Item): number => {
    const name = label.toLowerCase();
    const penalty = isRare ? 5 : 0;
    if (name.startsWith(query)) return penalty;
    // A whole word ranks above part of a word, so that "ha" finds high availability before "change".
    if (name.split(/[^\w-]+/).includes(query)) return penalty + 1;
    if (keywords.split(' ').includes(query)) return penalty + 2;
    return penalty + (name.includes(query) ? 3 : 4);
  };
  return query === '' ? found.filter(({ isRare }) => !isRare) : found.toSorted((one, other) => rank(one) - rank(other));
};
