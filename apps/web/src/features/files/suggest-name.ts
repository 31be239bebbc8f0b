/**
 * Suggests the name under which a local file is stored. Accents are removed, and other characters that a name cannot
 * have become hyphens. If that drops characters outside ASCII, a digest of the local name keeps different files apart.
 */
export const suggestFileName = (localName: string): string => {
  const plain = localName.normalize('NFKD').replaceAll(/\p{Mark}/gu, '');
  if (/^\p{ASCII}*$/u.test(plain)) return toAllowedName(plain);
  const extension = /(\.\w{1,8}){1,2}$/.exec(plain)?.[0] ?? '';
  const stem = toAllowedName(plain.slice(0, plain.length - extension.length)).replace(/\W+$/, '');
  return toAllowedName(`${stem || 'file'}-${toDigest(localName.normalize())}${extension}`);
};

const toAllowedName = (text: string): string =>
  text
    .replaceAll(/[^\w.+@-]+/g, '-')
    .slice(-100)
    .replace(/^\W+/, '');

/** The 32-bit FNV-1a hash. `crypto.subtle` is unavailable on a page without TLS. */
const toDigest = (text: string): string =>
  new TextEncoder()
    .encode(text)
    .reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193) >>> 0, 0x811c9dc5)
    .toString(36);
