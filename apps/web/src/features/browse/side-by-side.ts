/** Computes a side-by-side diff of two JSON values. Object fields are aligned by name, and array items by index. */

import { isRecord } from '@quorate/core/text/json';

export type SideMark = 'same' | 'changed' | 'added' | 'removed';
export type SideLine = {
  /** The text on each side, or null if that side has no line here. */
  readonly before: string | null;
  readonly after: string | null;
  readonly mark: SideMark;
  /** True if the values differ but are redacted. */
  readonly isHidden: boolean;
};
/**
 * A run of lines that starts at index `from`. A `folded` block holds unchanged lines and is collapsed until the user
 * expands it.
 */
export type SideBlock = {
  readonly kind: 'lines' | 'folded';
  readonly from: number;
  readonly lines: readonly SideLine[];
};

type Pair = { readonly before: unknown; readonly after: unknown };
/**
 * The position of a value. `label` is the text before its first line, such as `"name": `, and `field` is its path from
 * the root, such as "job.retry".
 */
type Position = { readonly label: string; readonly depth: number; readonly field: string };

/**
 * Computes the diff lines. An undefined side of `pair` means that the record does not exist there.
 *
 * @param hidden - The paths of secret fields that differ even though their redacted values are equal.
 */
export const sideBySide = (pair: Pair, hidden: ReadonlySet<string>): readonly SideLine[] =>
  compareAt({ label: '', depth: 0, field: '' }, pair, hidden);

/**
 * Groups the lines into blocks and folds the unchanged lines, except for `contextLines` lines around each difference.
 */
export const foldUnchanged = (lines: readonly SideLine[], contextLines: number): readonly SideBlock[] => {
  const isKept = lines.map((_, index) =>
    lines.slice(Math.max(0, index - contextLines), index + contextLines + 1).some(({ mark }) => mark !== 'same'),
  );
  const blocks: { kind: SideBlock['kind']; from: number; lines: SideLine[] }[] = [];
  for (const [index, line] of lines.entries()) {
    const kind = isKept[index] === true ? 'lines' : 'folded';
    const last = blocks.at(-1);
    if (last?.kind === kind) last.lines.push(line);
    else blocks.push({ kind, from: index, lines: [line] });
  }
  // Folding a single line would save no space.
  return blocks.map((block) => (block.lines.length === 1 ? { ...block, kind: 'lines' } : block));
};

const compareAt = (position: Position, { before, after }: Pair, hidden: ReadonlySet<string>): readonly SideLine[] => {
  const { label, depth, field } = position;
  if (before === undefined)
    return formatJsonLines(position, after).map((line) => ({
      before: null,
      after: line,
      mark: 'added',
      isHidden: false,
    }));
  if (after === undefined)
    return formatJsonLines(position, before).map((line) => ({
      before: line,
      after: null,
      mark: 'removed',
      isHidden: false,
    }));
  if (hidden.has(field)) return alignLines(formatJsonLines(position, before), formatJsonLines(position, after), true);
  const fields = pairChildren(before, after);
  if (fields === null) return alignLines(formatJsonLines(position, before), formatJsonLines(position, after), false);
  const [open, close] = Array.isArray(before) ? ['[', ']'] : ['{', '}'];
  const inner = fields.flatMap(({ name, label: childLabel, pair }) =>
    compareAt({ label: childLabel, depth: depth + 1, field: field === '' ? name : `${field}.${name}` }, pair, hidden),
  );
  return [unchangedLine(indent(depth) + label + open), ...inner, unchangedLine(indent(depth) + close)];
};

/**
 * Pairs the children of two objects or two arrays. Returns null if the values have different types, are scalars or are
 * both empty.
 */
const pairChildren = (
  before: unknown,
  after: unknown,
): readonly { readonly name: string; readonly label: string; readonly pair: Pair }[] | null => {
  if (Array.isArray(before) && Array.isArray(after)) {
    const length = Math.max(before.length, after.length);
    if (length === 0) return null;
    return Array.from({ length }, (_, index) => ({
      name: String(index),
      label: '',
      pair: { before: before[index], after: after[index] },
    }));
  }
  if (!isRecord(before) || !isRecord(after)) return null;
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  if (names.length === 0) return null;
  return names.map((name) => ({
    name,
    label: `${JSON.stringify(name)}: `,
    pair: { before: before[name], after: after[name] },
  }));
};

const alignLines = (before: readonly string[], after: readonly string[], isHidden: boolean): readonly SideLine[] => {
  if (!isHidden && before.join('\n') === after.join('\n')) return before.map(unchangedLine);
  return Array.from({ length: Math.max(before.length, after.length) }, (_, index) => ({
    before: before[index] ?? null,
    after: after[index] ?? null,
    mark: 'changed',
    isHidden,
  }));
};

const unchangedLine = (text: string): SideLine => ({ before: text, after: text, mark: 'same', isHidden: false });

/**
 * Formats a value as JSON lines without trailing commas, so that adding a field does not also change the previous line.
 */
const formatJsonLines = ({ label, depth, field }: Position, value: unknown): readonly string[] => {
  const start = indent(depth) + label;
  const childPosition = { depth: depth + 1, field };
  if (Array.isArray(value) && value.length > 0)
    return [
      `${start}[`,
      ...value.flatMap((item: unknown) => formatJsonLines({ ...childPosition, label: '' }, item)),
      `${indent(depth)}]`,
    ];
  if (isRecord(value) && Object.keys(value).length > 0) {
    const fields = Object.entries(value).flatMap(([name, item]) =>
      formatJsonLines({ ...childPosition, label: `${JSON.stringify(name)}: ` }, item),
    );
    return [`${start}{`, ...fields, `${indent(depth)}}`];
  }
  return [start + JSON.stringify(value)];
};

const indent = (depth: number): string => '  '.repeat(depth);
