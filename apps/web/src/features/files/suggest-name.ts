/**
 * Suggests the name under which a local file is stored. Accents are removed, and other characters that a name cannot
 * have become hyphens. Returns an empty string if letters would be lost, because different files would get one name.
 */
export const suggestFileName = (localName: string): string => {
  const plain = localName.normalize('NFKD').replaceAll(/\p{Mark}/gu, '');
  if (/(?![A-Za-z])\p{Letter}/u.test(plain)) return '';
  return plain
    .replaceAll(/[^\w.+@-]+/g, '-')
    .slice(-100)
    .replace(/^\W+/, '');
};
