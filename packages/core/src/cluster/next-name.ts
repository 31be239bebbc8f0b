/** Suggests a name for a new host by continuing the most common numbering of the existing names: n1, n3 → n4. */
export const nextName = (existingNames: readonly string[]): string => {
  const numbered = existingNames.flatMap((name) => {
    const [, stem, number] = /^(.*?)(\d{1,6})$/.exec(name) ?? [];
    return stem === undefined ? [] : [{ stem, number: Number(number) }];
  });
  const countWithStem = (targetStem: string): number => numbered.filter(({ stem }) => stem === targetStem).length;
  const stem = numbered.map((entry) => entry.stem).toSorted((a, b) => countWithStem(b) - countWithStem(a))[0];
  if (stem === undefined) return `${existingNames[0] ?? 'quorate'}-${existingNames.length + 1}`;
  return `${stem}${Math.max(...numbered.filter((entry) => entry.stem === stem).map(({ number }) => number)) + 1}`;
};
