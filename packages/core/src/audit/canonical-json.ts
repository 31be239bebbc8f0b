/**
 * Serializes a JSON value deterministically: keys are sorted by UTF-16 code units, there is no whitespace, and
 * undefined properties are omitted. The audit log hashes this text, so every replica and every browser must produce the
 * same text for the same value.
 */
export const canonicalJson = (value: unknown): string => {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value ?? null) ?? 'null';
  const pairs = Object.entries(value)
    .filter(([, member]) => member !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, member]) => `${JSON.stringify(key)}:${canonicalJson(member)}`);
  return `{${pairs.join(',')}}`;
};
