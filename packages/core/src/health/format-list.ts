/** Joins up to `limit` items with commas, and summarizes the rest as "and N more". */
export const formatList = (texts: readonly string[], limit = 5): string =>
  texts.length > limit ? `${texts.slice(0, limit).join(', ')} and ${texts.length - limit} more` : texts.join(', ');
