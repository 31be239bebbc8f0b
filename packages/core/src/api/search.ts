/** What all lists that can be searched share. */
import { z } from 'zod';

export const SearchSchema = z.string().max(128).optional().describe('Only those in which each of these words occurs, in capitals or not.');

/** Of a list that comes whole; it may be left out. */
export const SearchInputSchema = z.strictObject({ search: SearchSchema }).optional();

/** How many fit, on all pages together. A replica older than 0.2.5 does not say. */
export const TotalSchema = z.number().int().nonnegative().optional();

/** Those in whose texts each word of the search occurs; all of them without a word. The texts must hold nothing that the asker may not see. */
export const searched = <Row>(
  rows: readonly Row[],
  search: string | undefined,
  textsOf: (row: Row) => readonly (string | null | undefined)[],
): readonly Row[] => {
  const words = search?.toLowerCase().match(/\S+/g);
  if (!words) return rows;
  return rows.filter((row) => {
    const text = textsOf(row).join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
};
