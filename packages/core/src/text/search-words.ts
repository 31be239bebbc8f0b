/**
 * Returns the lower-case words of a search that are no part of any phrase. If a row consists of these phrases and of a
 * stored record, only a record that contains all returned words can match.
 */
export const listWordsOutside = (search: string, phrases: readonly string[]): string[] => {
  const known = phrases.join(' ').toLowerCase();
  return (search.toLowerCase().match(/[a-z0-9]+/g) ?? []).filter((word) => !known.includes(word));
};
