/**
 * Inspects user data for mistakes that the guest would only log. The user data is never changed, and no message quotes
 * it. Source: the cloud-init documentation, "User-data formats".
 */
import { isUtf8 } from 'node:buffer';
import { constants, gunzipSync } from 'node:zlib';
import { findIgnitionConfig, MAX_DECOMPRESSED_BYTES } from '@quorate/qemu/ignition';
import { checkCloudConfig } from './cloud-config';
import { checkIgnition, mayIgnitionSetUpLogin } from './ignition';
import { checkHeaderlessData, isTalosConfig } from './other-formats';
import { asMapping, asText, describeYamlError, type Mapping, type Problem } from './problems';
import { parseYaml } from './yaml';
import { YamlError } from './yaml-tokens';

export type UserDataContent = {
  /** The program in the guest that the user data is meant for. */
  consumer: 'cloud-init' | 'Ignition' | 'Talos' | 'unknown';
  readonly configs: Mapping[];
  readonly problems: Problem[];
  /** True if a part, such as a script or an include, could do anything, including setting up a login. */
  isOpaque: boolean;
};
/** `type` is the declared MIME type. If `isGuess` is set, the bytes only approximate the output of a template. */
type Part = {
  readonly bytes: Buffer;
  readonly type: string | null;
  readonly depth: number;
  readonly isGuess?: boolean;
};

const MAX_DEPTH = 4;
/** The first match applies. `#ps1` and `rem cmd` are formats of Cloudbase-Init. */
const TYPE_BY_HEADER = [
  [/^#cloud-config-archive/, 'text/cloud-config-archive'],
  [/^(#include|#cloud-boothook|#part-handler|#cloud-config-jsonp|#ps1|rem cmd)/, 'text/cloud-boothook'],
  [/^#cloud-config/, 'text/cloud-config'],
  [/^## template: jinja/, 'text/jinja2'],
  [/^#!/, 'text/x-shellscript'],
] as const;
/** For these MIME types, the first line of the part takes precedence. */
const GENERIC_TYPE = /^text\/(plain|x-not-multipart|x-shellscript)$/;
const GZIP_TYPE = /^application\/(x-)?(gzip|gunzip|compress)/;
const OPAQUE_TYPE = /^text\/(x-shellscript.*|x-include.*|cloud-boothook|part-handler|cloud-config-jsonp)$/;

/** Returns the cloud-config documents in user data of any format, and the problems that it has. */
export const inspectUserData = (bytes: Buffer): UserDataContent => {
  const ignition = findIgnitionConfig(bytes.toString('base64'));
  if (ignition !== null) {
    const config: Mapping = JSON.parse(ignition.toString());
    return {
      consumer: 'Ignition',
      configs: [],
      problems: checkIgnition(config),
      isOpaque: mayIgnitionSetUpLogin(config),
    };
  }
  const content: UserDataContent = { consumer: 'cloud-init', configs: [], problems: [], isOpaque: false };
  const parts: Part[] = [{ bytes, type: null, depth: 0 }];
  let inspectedBytes = 0;
  // The loop also visits the nested parts that it appends.
  for (const part of parts) {
    const plain = decompress(part, content);
    if (plain === null) continue;
    inspectedBytes += plain.bytes.length;
    if (inspectedBytes > 2 * MAX_DECOMPRESSED_BYTES || part.depth > MAX_DEPTH) return { ...content, isOpaque: true };
    for (const child of inspectPart(plain, content)) parts.push(child);
  }
  return content;
};

const getSubject = ({ depth }: Part): string => (depth === 0 ? 'The user data' : 'A part of the user data');

/** `fail` and `warn` add a problem to `content`, and return no further parts. */
const createReporter = (part: Part, content: UserDataContent) => {
  const add = (code: string, problem: string, isFatal: boolean): readonly Part[] => {
    content.problems.push({ code, message: `${getSubject(part)} ${problem}.`, isFatal });
    return [];
  };
  return {
    fail: (problem: string) => add('USER_DATA_INVALID', problem, !part.isGuess),
    warn: (problem: string) => add('USER_DATA_IGNORED', problem, false),
  };
};

/** Returns null if the content is not available. cloud-init decompresses a MIME part only if its type says so. */
const decompress = (part: Part, content: UserDataContent): Part | null => {
  const { bytes, type } = part;
  if (!(type === null ? bytes.toString('hex', 0, 2) === '1f8b' : GZIP_TYPE.test(type))) return part;
  try {
    const plain = gunzipSync(bytes, { maxOutputLength: MAX_DECOMPRESSED_BYTES });
    return { ...part, bytes: plain, type: type && 'text/plain' };
  } catch (error) {
    const { fail, warn } = createReporter(part, content);
    content.isOpaque = true;
    if (!(error instanceof RangeError)) fail('is a truncated or corrupt gzip file');
    else if (type === null && /^\s*\{/.test(readGzipStart(bytes)))
      warn('has more than 512 KiB after decompression, so Quorate does not pass it to Ignition');
    return null;
  }
};

/** Deflate expands data by a factor of about 1,000 at most, so the result is small. */
const readGzipStart = (bytes: Buffer): string =>
  gunzipSync(bytes.subarray(0, 512), { finishFlush: constants.Z_SYNC_FLUSH }).toString('utf8', 0, 64);

/** Adds the configuration and the problems of one part to `content`, and returns the parts that it contains. */
const inspectPart = (part: Part, content: UserDataContent): readonly Part[] => {
  const { fail, warn } = createReporter(part, content);
  const text = part.bytes.toString();
  const isMime = part.type === null && /mime-version:/i.test(part.bytes.toString('latin1', 0, 4_096));
  // See findings/cloud-init-mime-utf8.sh and findings/cloud-init-mime-version-in-text.sh.
  if (isMime && /\P{ASCII}/u.test(text))
    warn('contains "MIME-Version:" and characters outside ASCII, which cloud-init then corrupts. Use Base64 for them');
  const parts = isMime || part.type?.startsWith('multipart/') ? splitMime(text, part.depth + 1) : null;
  if (parts !== null) return parts.length > 0 ? parts : fail('is a MIME message without parts. Check its boundary');

  const type = part.type === null || GENERIC_TYPE.test(part.type) ? (detectType(text) ?? part.type) : part.type;
  if (type === 'text/cloud-config' || type === 'text/cloud-config-archive') return inspectYaml(part, content, type);
  if (type === 'text/jinja2') return inspectTemplate(part, content);
  content.isOpaque = true;
  if (type === null) {
    content.consumer = isTalosConfig(text) ? 'Talos' : 'unknown';
    if (content.consumer === 'unknown') content.problems.push(checkHeaderlessData(part.bytes));
    return [];
  }
  // A part handler in the same user data can add types, so an unknown type is not fatal.
  if (!OPAQUE_TYPE.test(type)) return warn('has a type or a header that cloud-init ignores by default');
  if (/^\s*#![^\n]*\r\n/.test(text))
    return fail(
      'is a script with Windows line endings, which the guest cannot run. Save the file with LF line endings',
    );
  if (type.startsWith('text/x-shellscript') && !text.startsWith('#!'))
    return warn('is a script whose first two characters are not "#!", so a Linux guest cannot run it');
  return [];
};

/** Templates are not rendered. If a template has only expressions, its structure is checked with placeholders. */
const inspectTemplate = (part: Part, content: UserDataContent): readonly Part[] => {
  const { warn } = createReporter(part, content);
  const [, header = '', body = ''] = /^(.*\n?)([\s\S]*)/.exec(part.bytes.toString().replaceAll('\r\n', '\n')) ?? [];
  content.isOpaque = true;
  if (!/^## *template: *jinja\s*$/i.test(header))
    return warn('is not rendered as a template, because its first line is not exactly "## template: jinja"');
  if (/^\s*\{[{%#]/.test(body)) return [];
  const type = detectType(body);
  if (type === null) return warn('is a Jinja template without a header such as "#cloud-config" in its second line');
  if (/\{[%#]/.test(body) || type !== 'text/cloud-config') return [];
  // The first line keeps the line numbers.
  const guess = `\n${body.replace(/\{\{[^{}\n]*\}\}/g, 'x')}`;
  return inspectYaml({ ...part, bytes: Buffer.from(guess), isGuess: true }, content, type);
};

/** Continues `inspectPart` for a cloud-config document or an archive of parts. */
const inspectYaml = (part: Part, content: UserDataContent, type: string): readonly Part[] => {
  const { fail, warn } = createReporter(part, content);
  if (!isUtf8(part.bytes)) return fail('is not encoded in UTF-8');
  const text = part.bytes.toString();
  if (/\{\{ *(v1|ds)\.[\w.]+ *\}\}/.test(text))
    warn(
      'has Jinja variables that are not replaced. A template starts with "## template: jinja", and has the MIME type text/jinja2',
    );
  const document = parseYaml(text);
  if (document instanceof YamlError) {
    content.isOpaque = true;
    return (document.isCertain ? fail : warn)(describeYamlError(document));
  }
  const { value } = document;
  if (type === 'text/cloud-config-archive')
    return Array.isArray(value)
      ? value.map((entry) => toArchivePart(entry, part))
      : fail('must be a YAML list of parts');
  const config = asMapping(value ?? {});
  if (config === null) return fail('must be a YAML mapping of cloud-config keys');
  content.configs.push(config);
  for (const problem of checkCloudConfig(document, getSubject(part))) content.problems.push(problem);
  return [];
};

/** Returns the MIME type for the first line of a part. All formats that are not inspected count as boothooks. */
const detectType = (text: string): string | null => {
  // Unlike `trimStart`, cloud-init does not skip a byte order mark.
  const start = text
    .replace(/^[^\S\ufeff]+/, '')
    .slice(0, 64)
    .toLowerCase();
  return TYPE_BY_HEADER.find(([header]) => header.test(start))?.[1] ?? null;
};

const toArchivePart = (entry: unknown, { depth }: Part): Part => {
  const { content, type } = asMapping(entry) ?? { content: entry };
  const bytes = Buffer.isBuffer(content) ? content : Buffer.from(asText(content));
  const defaultType = Buffer.isBuffer(content) ? 'application/octet-stream' : 'text/cloud-config';
  return { bytes, type: asText(type) || (detectType(bytes.toString()) ?? defaultType), depth: depth + 1 };
};

/** Returns the parts of a MIME message (RFC 2046, section 5.1.1), or null if the text does not start with a header. */
const splitMime = (text: string, depth: number): readonly Part[] | null => {
  if (!/^([\w-]+:|From )/.test(text)) return null;
  const { headers, body } = splitEntity(text);
  if (!/^content-type: *multipart\//im.test(headers)) return [toMimePart(text, depth)];
  const [, quoted, bare] = /boundary=(?:"([^"]+)"|([^\s;]+))/i.exec(headers) ?? [];
  const [, ...entities] = `\n${body}`.split(`\n--${quoted ?? bare}`);
  return entities
    .filter((entity) => !entity.startsWith('--'))
    .map((entity) => toMimePart(entity.slice(entity.indexOf('\n') + 1).replace(/\r$/, ''), depth));
};

const splitEntity = (text: string) => {
  const { index = text.length, 0: separator = '' } = /(^|\n)\r?\n/.exec(text) ?? { index: undefined, 0: undefined };
  return { headers: text.slice(0, index), body: text.slice(index + separator.length) };
};

const toMimePart = (entity: string, depth: number): Part => {
  const { headers, body } = splitEntity(entity);
  const type = /^content-type: *([^\s;]+)/im.exec(headers)?.[1]?.toLowerCase() ?? 'text/plain';
  if (type.startsWith('multipart/')) return { bytes: Buffer.from(entity), type, depth };
  const encoding = /^content-transfer-encoding: *(\S+)/im.exec(headers)?.[1]?.toLowerCase();
  if (encoding === 'quoted-printable') return { bytes: decodeQuotedPrintable(body), type, depth };
  return { bytes: Buffer.from(body, encoding === 'base64' ? 'base64' : 'utf8'), type, depth };
};

const decodeQuotedPrintable = (body: string): Buffer => {
  const decode = (_: string, hex?: string) => (hex ? String.fromCharCode(Number.parseInt(hex, 16)) : '');
  return Buffer.from(body.replace(/=(?:([\da-f]{2})|\r?\n)/gi, decode), 'latin1');
};
