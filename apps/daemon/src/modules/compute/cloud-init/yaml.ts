/** Reads a YAML document as cloud-init does, which calls `safe_load` of PyYAML. See DESIGN.md. */
import { MAX_NESTING, type Token, type TokenKind, tokenizeYaml, YamlError } from './yaml-tokens';

/** A valid construct that may not mean what its author expects. `key` is the key of the closest mapping. */
export type YamlNote = {
  readonly kind: 'duplicate' | 'boolean' | 'octal' | 'base60' | 'decimal';
  readonly line: number;
  readonly key: string;
};
export type YamlDocument = {
  /** Mappings are objects without a prototype, timestamps are dates, and binary values are buffers. */
  readonly value: unknown;
  readonly notes: readonly YamlNote[];
  /** The line of each top-level key. */
  readonly keyLines: ReadonlyMap<string, number>;
};
/** `size` counts the nodes that the value has once its aliases are expanded. */
type Anchor = { readonly value: unknown; readonly size: number };
type Pair = { readonly key: unknown; readonly value: unknown; readonly line: number };

const MAX_NODES = 1_000_000;
/** The plain scalars `<<` and `=` are valid only as keys. */
const MERGE = Symbol('<<');
const EQUALS = Symbol('=');
/** Source of the patterns: the YAML 1.1 type repository, with the deviations that the differential test shows. */
const BOOLEAN = /^(?:([Yy]es|YES|[Tt]rue|TRUE|[Oo]n|ON)|[Nn]o|NO|[Ff]alse|FALSE|[Oo]ff|OFF)$/;
const INTEGER = /^[-+]?(0b[01_]+|0x[\da-fA-F_]+|0[0-7_]*|[1-9][\d_]*)$/;
const FLOAT = /^([-+]?\d[\d_]*\.[\d_]*|\.\d[\d_]*)([eE][-+]\d+)?$/;
const BASE_60 = /^[-+]?([1-9][\d_]*(:[0-5]?\d)+|\d[\d_]*(:[0-5]?\d)+\.[\d_]*)$/;
const TIMESTAMP = /^(?:\d{4}-\d\d-\d\d|\d{4}-\d\d?-\d\d?([Tt]| +)\d\d?:\d\d:\d\d(\.\d*)?( *(Z|[-+]\d\d?(:\d\d)?))?)$/;
const RARE_TAG = /^!(<.*>|!(null|bool|int|float|timestamp|omap|pairs|set|seq|map|python\/unicode|.*%.*))?$/;

/**
 * Parses one YAML document.
 *
 * @returns The error instead of the document if PyYAML rejects the text, or if the result is not known.
 */
export const parseYaml = (text: string): YamlDocument | YamlError => {
  try {
    return new Reader(tokenizeYaml(text)).readDocument();
  } catch (error) {
    if (error instanceof YamlError) return error;
    throw error;
  }
};

const isMapping = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === null;

const toNumber = (text: string): number => {
  const digits = text.replace(/^[-+]|_/g, '');
  const sign = text.startsWith('-') ? -1 : 1;
  if (digits.includes(':')) return sign * digits.split(':').reduce((sum, part) => sum * 60 + Number(part), 0);
  return sign * Number(/^0\d+$/.test(digits) ? `0o${digits}` : digits);
};

/** Returns null for a date or a time that does not exist. The time zone is ignored. */
const toDate = (text: string): Date | null => {
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = text.split(/\D+/).map(Number);
  const date = new Date(Date.UTC(2000, 0, 1, hour, minute, second));
  date.setUTCFullYear(year, month - 1, day);
  return year > 0 && date.getUTCMonth() === month - 1 && hour < 24 && minute < 60 && second < 60 ? date : null;
};

class Reader {
  private readonly tokens: readonly Token[];
  /** An anchor is null while its value is being read. */
  private readonly anchors = new Map<string, Anchor | null>();
  private readonly notes: YamlNote[] = [];
  private readonly keyLines = new Map<string, number>();
  private index = 0;
  private depth = 0;
  private size = 0;
  private key = '';

  constructor(tokens: readonly Token[]) {
    this.tokens = tokens;
  }

  readDocument(): YamlDocument {
    const directive = this.accept('directive');
    if (directive !== null) {
      if (!this.tokens.some(({ kind }) => kind === '---')) this.fail('a directive without "---"');
      if (!/^%YAML 1\.\d$/.test(directive.text) || !this.isAt('---')) this.giveUp('a directive');
    }
    const isEmpty = this.accept('---') ? this.isAt('---', '...', 'eof') : this.isAt('eof');
    const value = isEmpty ? null : this.requireValue(this.readNode());
    while (this.accept('...'));
    if (!this.isAt('eof')) this.fail(this.isAt('---') ? 'a second document' : 'wrong indentation or unexpected text');
    return { value, notes: this.notes, keyLines: this.keyLines };
  }

  private get line(): number {
    return this.tokens[this.index]?.line ?? 1;
  }

  private isAt(...kinds: TokenKind[]): boolean {
    return kinds.includes(this.tokens[this.index]?.kind ?? 'eof');
  }

  private accept(kind: TokenKind): Token | null {
    return this.isAt(kind) ? (this.tokens[this.index++] ?? null) : null;
  }

  private fail(problem: string, line = this.line): never {
    throw new YamlError(problem, line);
  }

  private giveUp(construct: string): never {
    throw new YamlError(construct, this.line, false);
  }

  private requireValue(value: unknown): unknown {
    if (typeof value === 'symbol')
      this.fail(`"${value.description}" without quotes`, this.tokens[this.index - 1]?.line);
    return value;
  }

  /** In a block mapping, a list may have the same indentation as its key. */
  private readNode(isInBlockMapping = false): unknown {
    const alias = this.accept('alias');
    if (alias !== null) return this.resolveAlias(alias);
    const firstTag = this.accept('tag');
    const anchor = this.accept('anchor');
    const tag = firstTag ?? this.accept('tag');
    if (anchor !== null && this.anchors.has(anchor.text)) this.fail('an anchor that is defined twice', anchor.line);
    if (anchor !== null) this.anchors.set(anchor.text, null);
    if (++this.depth > MAX_NESTING) this.giveUp('too many nested values');
    const sizeBefore = this.size++;
    const value = tag === null ? this.readContent(isInBlockMapping) : this.readTaggedScalar(tag);
    if (value === undefined && anchor === null) this.fail('a missing value or unexpected text');
    this.depth -= 1;
    if (anchor !== null) this.anchors.set(anchor.text, { value: value ?? null, size: this.size - sizeBefore });
    return value ?? null;
  }

  private resolveAlias({ text, line }: Token): unknown {
    const anchor = this.anchors.get(text);
    if (anchor === undefined) this.fail('an undefined alias, or a value that starts with "*"', line);
    if (anchor === null) this.giveUp('a recursive alias');
    this.size += anchor.size;
    if (this.size > MAX_NODES) this.giveUp('too many aliases');
    return anchor.value;
  }

  private readTaggedScalar(tag: Token): unknown {
    // PyYAML ignores the tag of a collection that is only merged.
    if (RARE_TAG.test(tag.text) || this.isAt('[', '{', 'list', 'map', '-')) this.giveUp('a type tag');
    if (tag.text !== '!!str' && tag.text !== '!!binary')
      this.fail('an unknown tag, or a value that starts with "!"', tag.line);
    const { text } = this.accept('plain') ?? this.accept('string') ?? this.giveUp('a type tag');
    if (tag.text === '!!str') return text;
    const base64 = text.replace(/\s/g, '');
    if (base64.length % 4 !== 0 || !/^[A-Za-z\d+/]*={0,2}$/.test(base64)) this.giveUp('irregular Base64');
    return Buffer.from(base64, 'base64');
  }

  /** Returns undefined if no value starts here. */
  private readContent(isInBlockMapping: boolean): unknown {
    if (isInBlockMapping && this.isAt('-')) return this.readBlockItems();
    if (this.accept('list')) return this.closeBlock(this.readBlockItems());
    if (this.accept('map')) return this.toMapping(this.closeBlock(this.readBlockPairs()));
    if (this.accept('{')) return this.toMapping(this.readFlowEntries('}', () => this.readFlowPair('}')));
    if (this.accept('['))
      return this.readFlowEntries(']', () =>
        this.isAt('?') ? this.toMapping([this.readFlowPair(']')]) : this.requireValue(this.readNode()),
      );
    const plain = this.accept('plain');
    return plain === null ? this.accept('string')?.text : this.resolvePlainScalar(plain);
  }

  private closeBlock<T>(content: T): T {
    return this.accept('end') ? content : this.fail('wrong indentation or unexpected text');
  }

  private readBlockItems(): unknown[] {
    const items: unknown[] = [];
    while (this.accept('-')) items.push(this.isAt('-', '?', ':', 'end') ? null : this.requireValue(this.readNode()));
    return items;
  }

  private readBlockPairs(): Pair[] {
    const pairs: Pair[] = [];
    const read = () => (this.isAt('?', ':', 'end') ? null : this.readNode(true));
    while (this.accept('?')) pairs.push(this.readPair(read, read));
    return pairs;
  }

  private readFlowEntries<T>(closer: ']' | '}', read: () => T): T[] {
    const { line } = this;
    const entries: T[] = [];
    while (!this.accept(closer)) {
      entries.push(read());
      if (!this.accept(',') && !this.isAt(closer)) this.fail(`a missing "," or "${closer}", or missing quotes`, line);
    }
    return entries;
  }

  private readFlowPair(closer: ']' | '}'): Pair {
    if (!this.accept('?')) return { line: this.line, key: this.readNode(), value: null };
    return this.readPair(
      () => (this.isAt(':', ',', closer) ? null : this.readNode()),
      () => (this.isAt(',', closer) ? null : this.readNode()),
    );
  }

  private readPair(readKey: () => unknown, readValue: () => unknown): Pair {
    const { line, key: outerKey } = this;
    const key = readKey();
    this.key = typeof key === 'string' ? key : '';
    const value = this.accept(':') ? this.requireValue(readValue()) : null;
    this.key = outerKey;
    return { key, value, line };
  }

  private toMapping(pairs: readonly Pair[]): Record<string, unknown> {
    const merged: Record<string, unknown> = Object.create(null);
    const own: Record<string, unknown> = Object.create(null);
    for (const { key, value, line } of pairs) {
      if (key === MERGE) {
        const sources = Array.isArray(value) ? value.toReversed() : [value];
        if (!sources.every(isMapping)) this.fail('a merge key whose value is not a mapping', line);
        for (const source of sources) Object.assign(merged, source);
        continue;
      }
      if (Array.isArray(key) || isMapping(key)) this.fail('brackets in a key, or "{{" without quotes', line);
      const name = key === EQUALS ? '=' : String(key);
      if (name in own) this.notes.push({ kind: 'duplicate', line, key: name });
      if (this.depth === 1) this.keyLines.set(name, line);
      own[name] = value;
    }
    return Object.assign(merged, own);
  }

  private resolvePlainScalar({ text, line }: Token): unknown {
    const note = (kind: YamlNote['kind']) => this.notes.push({ kind, line, key: this.key });
    if (text === '<<' || text === '=') return text === '=' ? EQUALS : MERGE;
    if (/^(~|[Nn]ull|NULL)$/.test(text)) return null;
    const boolean = BOOLEAN.exec(text);
    if (boolean !== null) {
      note('boolean');
      return boolean[1] !== undefined;
    }
    if (/^[-+]?\.(inf|Inf|INF)$/.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
    if (/^\.(nan|NaN|NAN)$/.test(text)) return Number.NaN;
    if (TIMESTAMP.test(text)) return toDate(text) ?? this.fail('a date that does not exist', line);
    if (![INTEGER, FLOAT, BASE_60].some((pattern) => pattern.test(text))) return text;
    const number = toNumber(text);
    if (Number.isNaN(number)) this.fail('a number without digits', line);
    if (text.includes(':')) note('base60');
    else if (/^0\d+$/.test(text)) note('octal');
    else if (/\.\d+0$/.test(text)) note('decimal');
    return number;
  }
}
