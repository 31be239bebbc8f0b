/**
 * Parses SSH public keys in the format of `authorized_keys`. The API, the CLI and the dashboard share these checks.
 * Sources: sshd(8), "AUTHORIZED_KEYS FILE FORMAT", and RFC 4253, section 6.6, for the encoding of a key.
 */

/** One valid line. `data` is the key in Base64, which identifies the key regardless of its options and comment. */
export type AuthorizedKey = {
  readonly type: string;
  readonly data: string;
  readonly comment: string;
  /** The length in bytes of the key's last field, which is the modulus of an RSA key. */
  readonly lastFieldBytes: number;
};

/** Optional options, the key type, the key and an optional comment. Options have spaces only inside double quotes. */
const LINE =
  /^(?:[A-Za-z](?:[^\s"]|"(?:[^"\\]|\\.)*")*[ \t]+)??((?:ssh|ecdsa|sk|rsa)-[\w@.-]+)[ \t]+([A-Za-z0-9+/=]+)(?:[ \t]+(.*))?$/s;

/** The number of length-prefixed fields in a key of each type, including the type's name. */
const FIELD_COUNTS: Readonly<Record<string, number>> = {
  'ssh-ed25519': 2,
  'ssh-rsa': 3,
  'ssh-dss': 5,
  'ecdsa-sha2-nistp256': 3,
  'ecdsa-sha2-nistp384': 3,
  'ecdsa-sha2-nistp521': 3,
  'sk-ssh-ed25519@openssh.com': 3,
  'sk-ecdsa-sha2-nistp256@openssh.com': 4,
};

const OTHER_FORMATS: readonly (readonly [RegExp, string])[] = [
  [/PuTTY-User-Key-File-/, 'is a PuTTY private key. Export the public key with "puttygen FILE -L"'],
  [
    /BEGIN [A-Z0-9 ]{0,32}PRIVATE KEY/,
    'is a private key, which must stay secret. Use the public key from the ".pub" file',
  ],
  [/BEGIN SSH2 PUBLIC KEY/, 'is in RFC 4716 format. Convert the key with "ssh-keygen -i -f FILE"'],
  [/BEGIN (RSA )?PUBLIC KEY/, 'is in PEM format. Convert the key with "ssh-keygen -i -m PKCS8 -f FILE"'],
];

/** Returns the key lines of a file, without a byte order mark, comments, empty lines and surrounding white space. */
export const splitKeyLines = (text: string): string[] =>
  text
    .split(/\r\n?|\n/)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));

/** Parses one line. Returns null if the line is not a complete public key. */
export const parseAuthorizedKey = (line: string): AuthorizedKey | null => {
  const [, declaredType, data = '', comment = ''] = LINE.exec(line) ?? [];
  if (declaredType === undefined) return null;
  // sshd accepts the name of an RSA signature algorithm as a key type.
  const type = declaredType.replace(/^rsa-sha2-(256|512)$/, 'ssh-rsa');
  const { fields, isComplete } = decodeFields(data);
  const expectedCount = FIELD_COUNTS[type];
  // The layout of other types, such as certificates, is not known here.
  const isIntact = expectedCount === undefined || (isComplete && fields.length === expectedCount);
  return fields[0] === type && isIntact ? { type, data, comment, lastFieldBytes: fields.at(-1)?.length ?? 0 } : null;
};

/**
 * Checks the content of a key file. The result never quotes the text, which may be a private key.
 *
 * @returns A phrase that follows the name of the file or field, or null if the text has only valid keys.
 */
export const findKeyProblem = (text: string): string | null => {
  const lines = splitKeyLines(text);
  if (lines.length === 0) return 'contains no SSH public key';
  const index = lines.findIndex((line) => parseAuthorizedKey(line) === null);
  if (index < 0) return null;
  const otherFormat = OTHER_FORMATS.find(([pattern]) => pattern.test(text));
  if (otherFormat !== undefined) return otherFormat[1];
  const subject = lines.length === 1 ? 'is' : `has a line (key ${index + 1}) that is`;
  return LINE.test(lines[index] ?? '')
    ? `${subject} a truncated or corrupt SSH public key. Copy the whole key again, without line breaks`
    : `${subject} not an SSH public key. A key looks like "ssh-ed25519 AAAA... comment"`;
};

const decodeFields = (base64: string): { readonly fields: readonly string[]; readonly isComplete: boolean } => {
  const fields: string[] = [];
  // Unlike `atob`, OpenSSH requires the padding.
  if (base64.length % 4 !== 0 || !/^[^=]*={0,2}$/.test(base64)) return { fields, isComplete: false };
  const bytes = atob(base64);
  let offset = 0;
  while (offset + 4 <= bytes.length) {
    const length = [0, 1, 2, 3].reduce((sum, index) => sum * 256 + bytes.charCodeAt(offset + index), 0);
    fields.push(bytes.slice(offset + 4, offset + 4 + length));
    offset += 4 + length;
  }
  return { fields, isComplete: offset === bytes.length };
};
