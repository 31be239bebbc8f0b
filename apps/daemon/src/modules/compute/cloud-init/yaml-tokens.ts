/** Splits YAML into tokens by the rules of PyYAML, which differ from the YAML specifications. See DESIGN.md. */

type Indicator = '[' | ']' | '{' | '}' | ',' | '-' | '?' | ':' | '---' | '...';
type TextKind = 'plain' | 'string' | 'anchor' | 'alias' | 'tag';
/** `?` starts every key, including an implicit key. `list`, `map` and `end` represent indentation. */
export type TokenKind = Indicator | TextKind | 'list' | 'map' | 'end' | 'directive' | 'eof';
export type Token = { readonly kind: TokenKind; readonly line: number; readonly text: string };
/** A token that becomes a key if a colon follows in the same line. */
type KeyCandidate = {
  readonly index: number;
  readonly offset: number;
  readonly line: number;
  readonly column: number;
  readonly isRequired: boolean;
};

/** The message never quotes the document. If `isCertain` is false, PyYAML may accept the document. */
export class YamlError extends Error {
  readonly line: number;
  readonly isCertain: boolean;

  constructor(message: string, line: number, isCertain = true) {
    super(message);
    this.line = line;
    this.isCertain = isCertain;
  }
}

export const MAX_NESTING = 100;
const MAX_KEY_LENGTH = 1_024;
const NOT_PRINTABLE = /[^\t\n\x20-\x7e\xa0-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;
const DOCUMENT_MARKER = /(?<=^|\n)(---|\.\.\.)(?![^ \t\n])/y;
const PLAIN_START = /[^-?:,[\]{}#&*!|>'"%@` \t\n]|[-?:][^ \t\n]/y;
const BLOCK_WORD = /(?:[^ \t\n:]|:(?=[^ \t\n]))+/y;
const FLOW_WORD = /(?:[^ \t\n:,?[\]{}]|:(?=[^ \t\n,[\]{}]))+/y;
const ESCAPE_NAMES = '0abt\tnvfre "\\/N_LP';
const ESCAPE_VALUES = '\0\x07\b\t\t\n\v\f\r\x1b "\\/\x85\xa0\u2028\u2029';

const countLineBreaks = (text: string): number => text.split('\n').length - 1;

/** One line break between two words becomes a space, and each further line break is kept. */
const fold = (space: string): string => {
  const breaks = countLineBreaks(space);
  return breaks === 0 ? space : '\n'.repeat(breaks - 1) || ' ';
};

/**
 * Returns the tokens of a document. The last token is `eof`, and lines start at 1.
 *
 * @throws YamlError
 */
export const tokenizeYaml = (source: string): Token[] => {
  const text = source.replace(/^\ufeff/, '').replace(/\r\n|[\r\x85\u2028\u2029]/g, '\n');
  const offset = text.search(NOT_PRINTABLE);
  if (offset >= 0) throw new YamlError('a control character', countLineBreaks(text.slice(0, offset)) + 1);
  return new Tokenizer(text).run();
};

class Tokenizer {
  private readonly text: string;
  private readonly tokens: Token[] = [];
  /** The columns of the open block collections. */
  private readonly indents: number[] = [];
  /** One entry for the block context, and one for each open bracket. */
  private readonly candidates: (KeyCandidate | null)[] = [null];
  private offset = 0;
  private line = 1;
  private lineStart = 0;
  private mayStartKey = true;

  constructor(text: string) {
    this.text = text;
  }

  run(): Token[] {
    for (;;) {
      const before = this.line;
      this.take(/(?:[ \n]+|#.*)+/y);
      if (this.line > before && !this.isFlow) this.mayStartKey = true;
      for (const [level, key] of this.candidates.entries())
        if (key !== null && (key.line < this.line || this.offset - key.offset > MAX_KEY_LENGTH)) this.dropKey(level);
      this.closeBlocks(this.column);
      if (this.offset === this.text.length) break;
      this.readToken();
    }
    this.addBoundary('eof');
    return this.tokens;
  }

  private get column(): number {
    return this.offset - this.lineStart;
  }

  private get indent(): number {
    return this.indents.at(-1) ?? -1;
  }

  private get isFlow(): boolean {
    return this.candidates.length > 1;
  }

  private get next(): string {
    return this.text.charAt(this.offset);
  }

  private peek(pattern: RegExp): string {
    pattern.lastIndex = this.offset;
    return pattern.exec(this.text)?.[0] ?? '';
  }

  /** Consumes and returns the match of a sticky pattern, or returns an empty string. */
  private take(pattern: RegExp): string {
    const match = this.peek(pattern);
    const lastBreak = match.lastIndexOf('\n');
    if (lastBreak >= 0) {
      this.line += countLineBreaks(match);
      this.lineStart = this.offset + lastBreak + 1;
    }
    this.offset += match.length;
    return match;
  }

  private fail(problem: string): never {
    throw new YamlError(problem, this.line);
  }

  private add(kind: TokenKind, text = '', line = this.line): void {
    this.tokens.push({ kind, line, text });
  }

  private addBoundary(kind: TokenKind, text = ''): void {
    this.closeBlocks(-1);
    this.dropKey();
    this.mayStartKey = false;
    this.add(kind, text);
  }

  private closeBlocks(column: number): void {
    while (!this.isFlow && this.indent > column) {
      this.indents.pop();
      this.add('end');
    }
  }

  private openBlock(kind: 'list' | 'map', column: number, index: number): void {
    if (this.isFlow || column <= this.indent) return;
    this.indents.push(column);
    this.tokens.splice(index, 0, { kind, line: this.line, text: '' });
  }

  private dropKey(level = this.candidates.length - 1): void {
    const key = this.candidates[level];
    if (key?.isRequired) throw new YamlError('a key without a colon', key.line);
    this.candidates[level] = null;
  }

  /** Notes that the next token could be a key. */
  private startNode(): void {
    if (this.mayStartKey) {
      this.dropKey();
      const { offset, line, column } = this;
      const isRequired = !this.isFlow && column === this.indent;
      this.candidates[this.candidates.length - 1] = { index: this.tokens.length, offset, line, column, isRequired };
    }
    this.mayStartKey = false;
  }

  private readToken(): void {
    const { next, line } = this;
    if (this.peek(DOCUMENT_MARKER)) this.addBoundary(this.take(DOCUMENT_MARKER) as Indicator);
    else if (next === '%' && this.column === 0) this.addBoundary('directive', this.take(/.*/y));
    else if ('[]{},'.includes(next)) this.readFlowIndicator();
    else if (this.peek(this.isFlow ? /[?:]|-(?![^ \t\n])/y : /[-?:](?![^ \t\n])/y)) this.readEntryIndicator();
    else if ('|>'.includes(next) && !this.isFlow) this.add('string', this.readBlockScalar(), line);
    else {
      this.startNode();
      if ('&*'.includes(next)) this.add(next === '&' ? 'anchor' : 'alias', this.readAnchorName());
      else if (next === '!') this.add('tag', this.take(/[^ \n]+/y));
      else if ('\'"'.includes(next)) this.add('string', this.readQuotedScalar(), line);
      else if (this.peek(PLAIN_START)) this.add('plain', this.readPlainScalar(), line);
      else this.fail(next === '\t' ? 'a tab outside quotes' : 'a value that starts with a reserved character');
    }
  }

  private readFlowIndicator(): void {
    const kind = this.next as Indicator;
    if (kind === '[' || kind === '{') {
      this.startNode();
      if (this.candidates.push(null) > MAX_NESTING) throw new YamlError('too many nested values', this.line, false);
    } else {
      if (!this.isFlow) this.fail(`an unexpected "${kind}"`);
      this.dropKey();
      if (kind !== ',') this.candidates.pop();
    }
    this.mayStartKey = kind !== ']' && kind !== '}';
    this.offset += 1;
    this.add(kind);
  }

  private readEntryIndicator(): void {
    const kind = this.next as Indicator;
    const key = this.candidates.at(-1);
    if (kind === ':' && key) {
      this.candidates[this.candidates.length - 1] = null;
      this.tokens.splice(key.index, 0, { kind: '?', line: key.line, text: '' });
      this.openBlock('map', key.column, key.index);
      this.mayStartKey = false;
    } else {
      if (!this.isFlow && !this.mayStartKey) this.fail(`an unexpected "${kind}", or wrong indentation`);
      this.openBlock(kind === '-' ? 'list' : 'map', this.column, this.tokens.length);
      this.dropKey();
      this.mayStartKey = !this.isFlow;
    }
    this.offset += 1;
    this.add(kind);
  }

  private readAnchorName(): string {
    return this.take(/.[\w-]+(?![^ \t\n?:,\]}%@`])/y).slice(1) || this.fail('an invalid anchor or alias');
  }

  private readPlainScalar(): string {
    let value = '';
    let space = '';
    for (;;) {
      const word = this.take(this.isFlow ? FLOW_WORD : BLOCK_WORD);
      if (word === '') return value;
      value += fold(space) + word;
      space = this.take(/[ \n]+/y);
      this.mayStartKey = space.includes('\n');
      const isOutdented = !this.isFlow && this.column <= this.indent;
      if (space === '' || this.next === '#' || isOutdented || this.peek(DOCUMENT_MARKER)) return value;
    }
  }

  private readQuotedScalar(): string {
    const isDouble = this.next === '"';
    const pattern = isDouble ? /"[^"\\]*(?:\\.[^"\\]*)*"/sy : /'[^']*(?:''[^']*)*'(?!')/y;
    const quoted = this.peek(pattern);
    if (quoted === '' || /\n(---|\.\.\.)[ \t\n]/.test(quoted)) this.fail('a quote that is not closed');
    const body = this.take(pattern).slice(1, -1);
    if (!isDouble) return body.replaceAll("''", "'").replace(/[ \t\n]+/g, fold);
    return body.replace(/\\(?:\n[ \t\n]*|x[\da-fA-F]{2}|u[\da-fA-F]{4}|U[\da-fA-F]{8}|.)|[ \t\n]+/g, (match) =>
      match.startsWith('\\') ? this.decodeEscape(match.slice(1)) : fold(match),
    );
  }

  private decodeEscape(code: string): string {
    if (code.startsWith('\n')) return '\n'.repeat(countLineBreaks(code) - 1);
    const codePoint = Number.parseInt(code.slice(1), 16);
    if (codePoint <= 0x10ffff) return String.fromCodePoint(codePoint);
    return ESCAPE_VALUES[ESCAPE_NAMES.indexOf(code)] ?? this.fail('an unknown escape sequence in double quotes');
  }

  private readBlockScalar(): string {
    this.dropKey();
    this.mayStartKey = true;
    const header = this.take(/[|>](?:[+-][1-9]?|[1-9][+-]?)?(?=(?: +(?:#.*)?)?(?:\n|$))/y);
    if (header === '') this.fail('text after "|" or ">"');
    this.take(/.*\n?/y);
    const minIndent = Math.max(this.indent + 1, 1);
    const increment = /\d/.exec(header)?.[0];
    const leadingLines = this.peek(/[ \n]*/y).split('\n');
    const indent =
      increment === undefined
        ? leadingLines.reduce((longest, { length }) => Math.max(longest, length), minIndent)
        : minIndent + Number(increment) - 1;
    const emptyLines = new RegExp(`(?: {0,${indent}}\\n)* {0,${indent}}`, 'y');
    let value = '';
    let previous = '';
    let breaks = countLineBreaks(this.take(emptyLines));
    while (this.column === indent && this.next !== '') {
      const line = this.take(/.*/y);
      const isFolded = header.startsWith('>') && [previous, line].every((text) => /^[^ \t]/.test(text));
      value += (isFolded ? fold('\n'.repeat(breaks)) : '\n'.repeat(breaks)) + line;
      previous = line;
      breaks = countLineBreaks(this.take(/\n/y) + this.take(emptyLines));
    }
    if (header.includes('+')) return value + '\n'.repeat(breaks);
    return header.includes('-') || breaks === 0 || value === '' ? value : `${value}\n`;
  }
}
