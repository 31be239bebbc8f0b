/**
 * Order of names and versions as people count: `replica-2` before `replica-10`, `3.5.9` before `3.5.16`. Not `localeCompare`, which does the same in
 * every language, and for that takes three megabytes of a daemon that sorts its members once a second.
 */
export const inNaturalOrder = (a: string, b: string): number => {
  const left = partsOf(a);
  const right = partsOf(b);
  const at = left.findIndex((part, index) => part !== right[index]);
  if (at === -1) return left.length - right.length;
  const one = left[at] ?? '';
  const other = right[at] ?? '';
  return Number(one) - Number(other) || (one < other ? -1 : 1);
};

const partsOf = (text: string): readonly string[] => text.match(/\d+|\D+/g) ?? [];
