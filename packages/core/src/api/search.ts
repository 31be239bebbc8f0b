/** The search parameter of list endpoints, and the functions that filter rows by it. */
import * as z from 'zod';

export const SearchSchema = z
  .string()
  .max(128)
  .optional()
  .describe('Return only results that contain all of these words (case-insensitive).');

/** The optional input of a list endpoint that is searchable but not paginated. */
export const SearchInputSchema = z.strictObject({ search: SearchSchema }).optional();

/** The number of matching results on all pages. */
export const TotalSchema = z.number().int().nonnegative();

type Texts = readonly (string | null | undefined)[];

/**
 * Joins a row's searchable fields into one lowercase text. The fields must not contain anything that the caller is not
 * allowed to see.
 */
export const toSearchText = (texts: Texts): string => texts.join(' ').toLowerCase();

const splitWords = (search: string | undefined): readonly string[] => search?.toLowerCase().match(/\S+/g) ?? [];

/** Creates a function that checks whether a text from {@link toSearchText} contains every word of the search. */
export const createSearchMatcher = (search: string | undefined): ((text: string) => boolean) => {
  const words = splitWords(search);
  return (text) => words.every((word) => text.includes(word));
};

/** Returns the rows whose fields contain every word of the search, or all rows if the search is empty. */
export const filterBySearch = <Row>(
  rows: readonly Row[],
  search: string | undefined,
  getTexts: (row: Row) => Texts,
): readonly Row[] => {
  const matches = createSearchMatcher(search);
  return splitWords(search).length === 0 ? rows : rows.filter((row) => matches(toSearchText(getTexts(row))));
};

/**
 * Creates a function like {@link filterBySearch} for rows that are searched repeatedly.
 *
 * The first search concatenates the texts of all rows. Each search then scans that string for its longest word, and
 * checks the other words only in the rows that contain it.
 */
export const createSearchIndex = <Row>(
  rows: readonly Row[],
  getTexts: (row: Row) => Texts,
): ((search: string | undefined) => readonly Row[]) => {
  let cache: { readonly allText: string; readonly ends: readonly number[] } | null = null;
  const buildIndex = () => {
    const texts = rows.map((row) => toSearchText(getTexts(row)));
    const ends: number[] = [];
    for (const { length } of texts) ends.push((ends.at(-1) ?? 0) + length + 1);
    return { allText: texts.join(' '), ends };
  };
  return (search) => {
    const [longest] = splitWords(search).toSorted((a, b) => b.length - a.length);
    if (longest === undefined) return rows;
    cache ??= buildIndex();
    const { allText, ends } = cache;
    const matches = createSearchMatcher(search);
    const found: Row[] = [];
    for (let offset = allText.indexOf(longest); offset !== -1;) {
      const index = partitionPoint(ends, (end) => end > offset);
      if (matches(allText.slice(ends[index - 1] ?? 0, ends[index]))) found.push(rows[index] as Row);
      offset = allText.indexOf(longest, ends[index]);
    }
    return found;
  };
};

/**
 * Returns the index of the first row that satisfies the predicate, or `rows.length` if none does (binary search). The
 * predicate must be false for all rows before that index and true for all rows after it.
 */
export const partitionPoint = <Row>(rows: readonly Row[], predicate: (row: Row) => boolean): number => {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (predicate(rows[middle] as Row)) high = middle;
    else low = middle + 1;
  }
  return low;
};
