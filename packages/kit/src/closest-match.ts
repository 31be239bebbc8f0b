// Finds the closest match for a mistyped name, for "did you mean" suggestions.

/** Returns the candidate most similar to `text`, ignoring case, or null if none is close enough to be a likely typo. */
export const findClosestMatch = (text: string, candidates: readonly string[]): string | null => {
  const limit = Math.max(2, Math.floor(text.length / 3));
  let best: { candidate: string; distance: number } | null = null;
  for (const candidate of candidates) {
    // The distance is at least the difference in length, and computing it for a long text is slow.
    if (Math.abs(text.length - candidate.length) > limit) continue;
    const distance = editDistance(text.toLowerCase(), candidate.toLowerCase());
    if (distance <= limit && distance < (best?.distance ?? Number.POSITIVE_INFINITY)) best = { candidate, distance };
  }
  return best?.candidate ?? null;
};

/**
 * Returns the minimum number of single-character insertions, deletions, substitutions and adjacent transpositions that
 * turn `a` into `b` (the optimal string alignment distance).
 */
export const editDistance = (a: string, b: string): number => {
  let secondLastRow: number[] = [];
  let lastRow = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i += 1) {
    const row = [i];
    for (let j = 1; j <= b.length; j += 1) {
      const isSame = a[i - 1] === b[j - 1];
      let minCost = Math.min(cell(row, j - 1) + 1, cell(lastRow, j) + 1, cell(lastRow, j - 1) + (isSame ? 0 : 1));
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        minCost = Math.min(minCost, cell(secondLastRow, j - 2) + 1);
      row.push(minCost);
    }
    secondLastRow = lastRow;
    lastRow = row;
  }
  return cell(lastRow, b.length);
};

const cell = (row: readonly number[], index: number): number => row[index] ?? Number.POSITIVE_INFINITY;
