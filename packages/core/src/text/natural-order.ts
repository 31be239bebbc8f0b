/**
 * Compares names or versions in natural sort order: `replica-2` before `replica-10`, and `3.5.9` before `3.5.16`.
 *
 * `localeCompare` can do the same, but its locale support would add about 3 MB to the daemon's memory use.
 */
export const compareNatural = (a: string, b: string): number => {
  const left = splitDigitRuns(a);
  const right = splitDigitRuns(b);
  const firstDifference = left.findIndex((part, index) => part !== right[index]);
  if (firstDifference === -1) return left.length - right.length;
  const leftPart = left[firstDifference] ?? '';
  const rightPart = right[firstDifference] ?? '';
  return Number(leftPart) - Number(rightPart) || (leftPart < rightPart ? -1 : 1);
};

const splitDigitRuns = (text: string): readonly string[] => text.match(/\d+|\D+/g) ?? [];
