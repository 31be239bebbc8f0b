import { DEPTH_MAX, isTooDeep } from '@quorate/core/api/depth';
import { isMap, isNode, isScalar, Lexer, LineCounter, Parser, parseDocument } from 'yaml';
import type { ConfigProblem } from './config-problem';
import { isTree, type Tree } from './tree';

export type YamlSource = {
  readonly values: Tree;
  /** Line (from 1) of each dotted key, groups included. */
  readonly lines: ReadonlyMap<string, number>;
  /** Not empty when the text is not YAML, or not a mapping of keys; `values` is empty then. */
  readonly problems: readonly ConfigProblem[];
};

/** No configuration comes near this; beyond it the file is something else. */
const MAX_ALIASES = 32;

/** Reads the text of a configuration file and remembers where each key stands. Repeated keys are refused. */
export const readYaml = (text: string, file: string): YamlSource => {
  const lineCounter = new LineCounter();
  const refuse = (line: number | null, rule: string): ConfigProblem => ({
    file,
    line,
    where: line === null ? file : `${file}:${line}`,
    key: '',
    value: null,
    rule,
  });
  if (isFarTooDeep(text)) return empty([refuse(null, TOO_DEEP)]);
  const document = parseDocument(text, { lineCounter, prettyErrors: false, uniqueKeys: true });
  const complaints = [...document.errors, ...document.warnings];
  if (complaints.length > 0)
    return empty(
      complaints.map(({ pos: [offset], message }) =>
        refuse(lineCounter.linePos(offset).line, `invalid YAML: ${explain(message)}`),
      ),
    );
  if (document.contents === null || (isScalar(document.contents) && document.contents.value === null)) return empty([]);
  const rootLine = lineCounter.linePos(document.contents.range?.[0] ?? 0).line;
  if (!isMap(document.contents))
    return empty([refuse(rootLine, 'must be a YAML mapping, such as "etcd:" with "mode: single" indented below it')]);
  let values: unknown;
  try {
    values = document.toJS({ maxAliasCount: MAX_ALIASES });
  } catch (error) {
    if (error instanceof RangeError) return empty([refuse(null, TOO_DEEP)]);
    return empty([
      refuse(null, `invalid YAML: the file has more than ${MAX_ALIASES} aliases, or an alias without an anchor`),
    ]);
  }
  if (isTooDeep(values)) return empty([refuse(null, TOO_DEEP)]);
  const lines = new Map<string, number>();
  collectLines(document.contents, '', { lines, lineCounter });
  return { values: isTree(values) ? values : {}, lines, problems: [] };
};

const TOO_DEEP = `the file is nested more than ${DEPTH_MAX} levels deep`;

/**
 * Whether it is sure to be too deep, before a document is made of it: that recurses, and the end of the stack can end the process. The parser
 * keeps a list of what is open; the exact bound is applied to the values.
 */
const isFarTooDeep = (text: string): boolean => {
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    Array.from(parser.next(lexeme));
    if (parser.stack.length > 2 * DEPTH_MAX) return true;
  }
  return false;
};

const empty = (problems: readonly ConfigProblem[]): YamlSource => ({ values: {}, lines: new Map(), problems });

const explain = (message: string): string =>
  message.startsWith('Map keys must be unique') ? 'duplicate key' : message;

const collectLines = (
  node: unknown,
  prefix: string,
  into: { readonly lines: Map<string, number>; readonly lineCounter: LineCounter },
): void => {
  if (!isMap(node)) return;
  for (const { key: name, value } of node.items) {
    if (!isNode(name)) continue;
    const key = prefix === '' ? String(name) : `${prefix}.${String(name)}`;
    into.lines.set(key, into.lineCounter.linePos(name.range?.[0] ?? 0).line);
    collectLines(value, key, into);
  }
};
