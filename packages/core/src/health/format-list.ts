/** Joins up to five items with commas, and summarizes the rest as "and N more". */
export const formatList = (texts: readonly string[]): string =>
  texts.length > 5 ? `${texts.slice(0, 5).join(', ')} and ${texts.length - 5} more` : texts.join(', ');
