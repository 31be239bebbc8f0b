/** Two versions of a value as lines beside each other. Fields stand beside fields of the same name, items of lists beside those of the same place. Pure. */

export type SideMark = 'same' | 'changed' | 'added' | 'removed';
export type SideLine = {
  /** Null: nothing stands there on this side. */
  readonly before: string | null;
  readonly after: string | null;
  readonly mark: SideMark;
  /** It differs in what is not shown. */
  readonly isHidden: boolean;
};
/** What stands between two differences, and is folded away until somebody asks. */
export type SideBlock = {
  readonly kind: 'lines' | 'folded';
  readonly from: number;
  readonly lines: readonly SideLine[];
};

type Pair = { readonly before: unknown; readonly after: unknown };
/** `label` begins the first line: `"name": `. `field`: the way from the top, "job.retry". */
type Place = { readonly label: string; readonly depth: number; readonly field: string };

/** `hidden`: fields that differ although the same is shown of both, because they are secret. Undefined: the side has no such record. */
export const sideBySide = (pair: Pair, hidden: ReadonlySet<string>): readonly SideLine[] =>
  compareAt({ label: '', depth: 0, field: '' }, pair, hidden);

/** Runs of equal lines are folded, but for a few around each difference. */
export const foldSame = (lines: readonly SideLine[], around: number): readonly SideBlock[] => {
  const isKept = lines.map((_, at) =>
    lines.slice(Math.max(0, at - around), at + around + 1).some(({ mark }) => mark !== 'same'),
  );
  const blocks: { kind: SideBlock['kind']; from: number; lines: SideLine[] }[] = [];
  for (const [at, line] of lines.entries()) {
    const kind = isKept[at] === true ? 'lines' : 'folded';
    const last = blocks.at(-1);
    if (last?.kind === kind) last.lines.push(line);
    else blocks.push({ kind, from: at, lines: [line] });
  }
  // A fold of one line would be as long as the line.
  return blocks.map((block) => (block.lines.length === 1 ? { ...block, kind: 'lines' } : block));
};

const compareAt = (place: Place, { before, after }: Pair, hidden: ReadonlySet<string>): readonly SideLine[] => {
  const { label, depth, field } = place;
  if (before === undefined)
    return linesOf(place, after).map((line) => ({ before: null, after: line, mark: 'added', isHidden: false }));
  if (after === undefined)
    return linesOf(place, before).map((line) => ({ before: line, after: null, mark: 'removed', isHidden: false }));
  if (hidden.has(field)) return beside(linesOf(place, before), linesOf(place, after), true);
  const fields = fieldsOf(before, after);
  if (fields === null) return beside(linesOf(place, before), linesOf(place, after), false);
  const [open, close] = Array.isArray(before) ? ['[', ']'] : ['{', '}'];
  const inner = fields.flatMap(({ name, label: own, pair }) =>
    compareAt({ label: own, depth: depth + 1, field: field === '' ? name : `${field}.${name}` }, pair, hidden),
  );
  return [same(indent(depth) + label + open), ...inner, same(indent(depth) + close)];
};

/** Null: they are not both objects, nor both lists, or there is nothing in either. */
const fieldsOf = (
  before: unknown,
  after: unknown,
): readonly { readonly name: string; readonly label: string; readonly pair: Pair }[] | null => {
  if (Array.isArray(before) && Array.isArray(after)) {
    const length = Math.max(before.length, after.length);
    if (length === 0) return null;
    return Array.from({ length }, (_, at) => ({
      name: String(at),
      label: '',
      pair: { before: before[at], after: after[at] },
    }));
  }
  if (!isObject(before) || !isObject(after)) return null;
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  if (names.length === 0) return null;
  return names.map((name) => ({
    name,
    label: `${JSON.stringify(name)}: `,
    pair: { before: before[name], after: after[name] },
  }));
};

const beside = (before: readonly string[], after: readonly string[], isHidden: boolean): readonly SideLine[] => {
  if (!isHidden && before.join('\n') === after.join('\n')) return before.map(same);
  return Array.from({ length: Math.max(before.length, after.length) }, (_, at) => ({
    before: before[at] ?? null,
    after: after[at] ?? null,
    mark: 'changed',
    isHidden,
  }));
};

const same = (text: string): SideLine => ({ before: text, after: text, mark: 'same', isHidden: false });

/** As JSON, without the commas at the ends: a line that follows must not make this one differ. */
const linesOf = ({ label, depth, field }: Place, value: unknown): readonly string[] => {
  const start = indent(depth) + label;
  const inside = { depth: depth + 1, field };
  if (Array.isArray(value) && value.length > 0)
    return [
      `${start}[`,
      ...value.flatMap((item: unknown) => linesOf({ ...inside, label: '' }, item)),
      `${indent(depth)}]`,
    ];
  if (isObject(value) && Object.keys(value).length > 0) {
    const fields = Object.entries(value).flatMap(([name, item]) =>
      linesOf({ ...inside, label: `${JSON.stringify(name)}: ` }, item),
    );
    return [`${start}{`, ...fields, `${indent(depth)}}`];
  }
  return [start + JSON.stringify(value)];
};

const indent = (depth: number): string => '  '.repeat(depth);
const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
