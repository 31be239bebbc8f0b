/**
 * Inspects user data for mistakes that cloud-init would only log inside the guest. The user data is never changed, and
 * no message quotes it. Source: the cloud-init documentation, "User-data formats".
 */
import { isUtf8 } from 'node:buffer';
import { gunzipSync } from 'node:zlib';
import { asMapping, type Mapping, type Problem, parseYaml } from './problems';

/** `isOpaque` is true if a part, such as a script or an include, could do anything, including setting up a login. */
export type UserDataContent = { readonly configs: Mapping[]; readonly problems: Problem[]; isOpaque: boolean };
type Part = { readonly bytes: Buffer; readonly type: string | null; readonly depth: number };

/** Larger content is not inspected, which bounds the memory and CPU time of a request. */
const MAX_INSPECTED_BYTES = 512 * 1024;
const MAX_DEPTH = 4;
/** `#ps1` and `rem cmd` are formats of Cloudbase-Init. */
const OPAQUE_HEADER =
  /^(#!|#include|#cloud-boothook|#part-handler|#cloud-config-jsonp|## *template: *jinja|#ps1|rem cmd)/;
/** For these MIME types, cloud-init takes the format from the first line of the part. */
const GENERIC_TYPE = /^(text\/(plain|x-not-multipart)|application\/(x-)?(gzip|gunzip|compress).*)$/;
const OPAQUE_TYPE = /^text\/(x-shellscript.*|x-include.*|cloud-boothook|part-handler|jinja2|cloud-config-jsonp)$/;

/** Returns the cloud-config documents in user data of any format, and the problems that it has. */
export const inspectUserData = (bytes: Buffer): UserDataContent => {
  const content: UserDataContent = { configs: [], problems: [], isOpaque: false };
  const parts: Part[] = [{ bytes, type: null, depth: 0 }];
  let inspectedBytes = 0;
  // The loop also visits the nested parts that it appends.
  for (const part of parts) {
    const plain = decompress(part, content);
    if (plain === null) continue;
    inspectedBytes += plain.length;
    if (inspectedBytes > 2 * MAX_INSPECTED_BYTES || part.depth > MAX_DEPTH) return { ...content, isOpaque: true };
    parts.push(...inspectPart({ ...part, bytes: plain }, content));
  }
  return content;
};

const invalid = ({ depth }: Part, problem: string): Problem => ({
  code: 'USER_DATA_INVALID',
  message: `${depth === 0 ? 'The' : 'A part of the'} user data ${problem}.`,
  isFatal: true,
});

const decompress = (part: Part, content: UserDataContent): Buffer | null => {
  if (part.bytes[0] !== 0x1f || part.bytes[1] !== 0x8b) return part.bytes;
  try {
    return gunzipSync(part.bytes, { maxOutputLength: MAX_INSPECTED_BYTES });
  } catch (error) {
    if (error instanceof RangeError) content.isOpaque = true;
    else content.problems.push(invalid(part, 'is a truncated or corrupt gzip file'));
    return null;
  }
};

/** Adds a fatal problem to `content`, and returns no further parts. */
const addProblem = (part: Part, content: UserDataContent, problem: string): readonly Part[] => {
  content.problems.push(invalid(part, problem));
  return [];
};

/** Adds the configuration and the problems of one part to `content`, and returns the parts that it contains. */
const inspectPart = (part: Part, content: UserDataContent): readonly Part[] => {
  const fail = (problem: string) => addProblem(part, content, problem);
  const text = part.bytes.toString();
  if (/^(efbbbf|fffe|feff)/.test(part.bytes.toString('hex', 0, 3)) && part.type !== 'text/cloud-config')
    return fail(
      'starts with a byte order mark (BOM), so cloud-init would ignore it. Save the file as UTF-8 without BOM',
    );
  if (part.type?.startsWith('multipart/') || (part.depth === 0 && /mime-version:/i.test(text.slice(0, 4_096)))) {
    const parts = splitMime(text, part.depth + 1);
    if (parts !== null && /\P{ASCII}/u.test(text))
      // See findings/cloud-init-mime-utf8.sh.
      content.problems.push({
        ...invalid(
          part,
          'has characters outside ASCII in a MIME part, which cloud-init corrupts. Use Base64 for that part',
        ),
        isFatal: false,
      });
    if (parts !== null) return parts.length > 0 ? parts : fail('is a MIME message without parts. Check its boundary');
  }
  const type = part.type === null || GENERIC_TYPE.test(part.type) ? detectType(text) : part.type;
  if (/^\s*#![^\n]*\r\n/.test(text))
    return fail(
      'is a script with Windows line endings, which the guest cannot run. Save the file with LF line endings',
    );
  if (type === null && part.depth === 0)
    return fail(
      'has no header, so cloud-init would ignore it. Start the first line with "#cloud-config", or with "#!" for a script',
    );
  if ((type !== 'text/cloud-config' && type !== 'text/cloud-config-archive') || /^## *template:/i.test(text)) {
    // A part handler in the same user data can add types, so an unknown type is not fatal.
    if (type === null || !(OPAQUE_TYPE.test(type) || type === 'text/cloud-config'))
      content.problems.push({ ...invalid(part, 'has a type that cloud-init ignores by default'), isFatal: false });
    content.isOpaque = true;
    return [];
  }
  return inspectYamlPart(part, content, type);
};

/** Continues `inspectPart` for a cloud-config document or an archive of parts. */
const inspectYamlPart = (part: Part, content: UserDataContent, type: string): readonly Part[] => {
  const fail = (problem: string) => addProblem(part, content, problem);
  if (!isUtf8(part.bytes)) return fail('is not encoded in UTF-8');
  const { value, error } = parseYaml(part.bytes.toString());
  if (error !== null) return fail(error);
  if (type === 'text/cloud-config-archive')
    return Array.isArray(value)
      ? value.map((entry) => toArchivePart(entry, part))
      : fail('must be a YAML list of parts');
  const config = asMapping(value ?? {});
  if (config === null) return fail('must be a YAML mapping of cloud-config keys');
  content.configs.push(config);
  return [];
};

/** Returns the MIME type for the first line of a part. All opaque formats are reported as scripts. */
const detectType = (text: string): string | null => {
  const start = text.trimStart().slice(0, 64).toLowerCase();
  if (OPAQUE_HEADER.test(start)) return 'text/x-shellscript';
  if (start.startsWith('#cloud-config-archive')) return 'text/cloud-config-archive';
  return start.startsWith('#cloud-config') ? 'text/cloud-config' : null;
};

const toArchivePart = (entry: unknown, { depth }: Part): Part => {
  const { content = '', type } = asMapping(entry) ?? { content: entry };
  const bytes = Buffer.from(content instanceof Uint8Array ? content : Buffer.from(String(content)));
  const declaredType = typeof type === 'string' ? type : null;
  return { bytes, type: declaredType ?? detectType(bytes.toString()) ?? 'text/cloud-config', depth: depth + 1 };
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
    .map((entity) => toMimePart(entity.slice(entity.indexOf('\n') + 1), depth));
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
  // Quoted-printable parts are rare, and are not inspected.
  if (encoding === 'quoted-printable') return { bytes: Buffer.alloc(0), type: 'text/x-shellscript', depth };
  return { bytes: Buffer.from(body, encoding === 'base64' ? 'base64' : 'utf8'), type, depth };
};
