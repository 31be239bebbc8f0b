/** Rendezvous (highest random weight) hashing, with which workers agree on who goes first without any coordination. */

/**
 * Returns the candidate with the highest weight for this subject, or null if there are no candidates. All callers with
 * the same set of candidates get the same result.
 */
export const chooseByWeight = (subject: string, candidates: readonly string[]): string | null => {
  let best: string | null = null;
  let bestWeight = -1;
  for (const candidate of candidates) {
    const weight = hash(`${subject}/${candidate}`);
    if (weight > bestWeight || (weight === bestWeight && best !== null && candidate < best)) {
      best = candidate;
      bestWeight = weight;
    }
  }
  return best;
};

/**
 * FNV-1a with a final mixing step. Without that step, strings that differ only at the end would get similar weights.
 */
const hash = (text: string): number => {
  let value = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) value = Math.imul(value ^ text.charCodeAt(index), 0x01000193);
  value = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  value = Math.imul(value ^ (value >>> 15), 0x846ca68b);
  return (value ^ (value >>> 16)) >>> 0;
};
