/** Which of several workers goes first, without their having to agree: rendezvous hashing. */

/** The candidate with the highest weight for this subject; the same for everybody who knows the same candidates. */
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

/** FNV-1a with a final mix: without it, texts that differ in their end alone get close weights. */
const hash = (text: string): number => {
  let value = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1) value = Math.imul(value ^ text.charCodeAt(at), 0x01000193);
  value = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  value = Math.imul(value ^ (value >>> 15), 0x846ca68b);
  return (value ^ (value >>> 16)) >>> 0;
};
