/** What all lists that can be searched share. */
import { z } from 'zod';

export const SearchSchema = z
  .string()
  .max(128)
  .optional()
  .describe('Return only results that contain all of these words (case-insensitive).');

/** Of a list that comes whole; it may be left out. */
export const SearchInputSchema = z.strictObject({ search: SearchSchema }).optional();

/** How many fit, on all pages together. A replica older than 0.2.5 does not say. */
export const TotalSchema = z.number().int().nonnegative().optional();

type Texts = readonly (string | null | undefined)[];

/** What a row is searched in. The texts must hold nothing that the asker may not see. */
export const searchTextOf = (texts: Texts): string => texts.join(' ').toLowerCase();

const wordsOf = (search: string | undefined): readonly string[] => search?.toLowerCase().match(/\S+/g) ?? [];

/** Whether each word of the search occurs in such a text. */
export const searchFor = (search: string | undefined): ((text: string) => boolean) => {
  const words = wordsOf(search);
  return (text) => words.every((word) => text.includes(word));
};

/** Those in whose texts each word of the search occurs; all of them without a word. */
export const searched = <Row>(
  rows: readonly Row[],
  search: string | undefined,
  textsOf: (row: Row) => Texts,
): readonly Row[] => {
  const fits = searchFor(search);
  return wordsOf(search).length === 0 ? rows : rows.filter((row) => fits(searchTextOf(textsOf(row))));
};

/** The same for rows that are searched again and again: their texts are made once, at the first search, and gone through as one. */
export const searchable = <Row>(
  rows: readonly Row[],
  textsOf: (row: Row) => Texts,
): ((search: string | undefined) => readonly Row[]) => {
  let made: { readonly whole: string; readonly ends: readonly number[] } | null = null;
  const make = () => {
    const texts = rows.map((row) => searchTextOf(textsOf(row)));
    const ends: number[] = [];
    for (const { length } of texts) ends.push((ends.at(-1) ?? 0) + length + 1);
    return { whole: texts.join(' '), ends };
  };
  return (search) => {
    const [longest] = wordsOf(search).toSorted((one, other) => other.length - one.length);
    if (longest === undefined) return rows;
    made ??= make();
    const { whole, ends } = made;
    const fits = searchFor(search);
    const found: Row[] = [];
    for (let at = whole.indexOf(longest); at !== -1; ) {
      const index = firstWhere(ends, (end) => end > at);
      if (fits(whole.slice(ends[index - 1] ?? 0, ends[index]))) found.push(rows[index] as Row);
      at = whole.indexOf(longest, ends[index]);
    }
    return found;
  };
};

/** Of rows in order, where something holds from one on: the index of that one, or their number. */
export const firstWhere = <Row>(rows: readonly Row[], holds: (row: Row) => boolean): number => {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (holds(rows[middle] as Row)) high = middle;
    else low = middle + 1;
  }
  return low;
};
