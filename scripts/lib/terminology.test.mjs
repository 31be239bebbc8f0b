import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { root } from './paths.mjs';
import {
  createTermFinder,
  parseWordList,
  passagesOfCode,
  passagesOfData,
  passagesOfMarkdown,
  passagesOfSource,
} from './terminology.mjs';

const wordLists = readFileSync(join(root, 'scripts/checks/terminology.md'), 'utf8');
const findTerms = createTermFinder(parseWordList(wordLists));
const report = (passages) => passages.flatMap(findTerms).map(({ line, term }) => `${line}: ${term}`);
const checkSource = (...lines) => report(passagesOfSource('example.tsx', lines.join('\n')));
const checkMarkdown = (...lines) => report(passagesOfMarkdown(lines.join('\n')));

describe('the terminology check', () => {
  it('reports banned terms in strings, templates, labels and JSX text', () => {
    const found = checkSource(
      "const a = 'the replica restarts by itself';",
      'const b = `start the machine now`;',
      '<p title="Machines">Gone for good</p>;',
    );
    expect(found).toEqual(['1: by itself', '2: machine', '3: machines', '3: for good']);
  });

  it('ignores comments, identifiers, stored values and names', () => {
    expect(
      checkSource(
        '// the machine restarts by itself',
        "const machine = 'machines';",
        "run('qemu -machine q35 /etc/machine-id');",
      ),
    ).toEqual([]);
  });

  it('accepts allowed phrases', () => {
    expect(checkSource("const text = 'Virtual machines have a machine ID.';")).toEqual([]);
  });

  it('skips only the line below an ignore comment', () => {
    expect(
      checkSource('// terminology-ignore: etcd prints this text.', "is('begin anew');", "is('begin anew');"),
    ).toEqual(['3: anew']);
  });

  it('reports a term that a line break splits in Markdown, and ignores inline code and link targets', () => {
    expect(checkMarkdown('The scope `all machines` and [VMs](machines).', '', 'The data is gone for', 'good.')).toEqual(
      ['3: for good'],
    );
  });

  it('fails instead of passing everything when the word list is missing', () => {
    expect(() => parseWordList('# Style\n')).toThrow('Word list');
  });
});

describe('the terminology check for code', () => {
  const findInCode = createTermFinder(parseWordList(wordLists, 'Words to avoid in code'));
  const checkFile = (path, ...lines) =>
    passagesOfCode(path, lines.join('\n'))
      .flatMap(findInCode)
      .map(({ line, term }) => `${line}: ${term}`);
  const checkCode = (...lines) => checkFile('example.ts', ...lines);

  it('reports words in comments, except in backticks', () => {
    const found = checkCode('// Starts the crew.', '/**', ' * The field `machine` is', ' * read anew.', ' */');
    expect(found).toEqual(['1: crew', '4: anew']);
  });

  it('reports words in test titles, but not in other strings', () => {
    const found = checkCode(
      "describe('the shelf', () => {});",
      "it.each(['a wish'])(`mends %s`, () => {});",
      "run('the machine');",
    );
    expect(found).toEqual(['1: shelf', '2: mends']);
  });

  it('reports words in declared names', () => {
    const found = checkCode(
      'const MAX_ROOMS = 1;',
      'function startVMCrew([wish = 1], { vm: machine }, ...endings) {}',
      'type BlobShelf = string;',
    );
    expect(found).toEqual(['1: rooms', '2: crew', '2: wish', '2: machine', '2: endings', '3: shelf']);
  });

  it('ignores property names and parts of longer words', () => {
    expect(checkCode('const { machine, ending: pending } = { machine: headroom, ending: a.wish };')).toEqual([]);
  });

  it('reports words in the path', () => {
    expect(checkFile('src/rooms/machine-list.mjs')).toEqual(['1: rooms', '1: machine']);
  });

  it('accepts allowed phrases in names and across comment lines', () => {
    expect(checkCode('// A virtual', '// machine.', '/** A state', ' * machine. */', 'let machineId;')).toEqual([]);
  });

  it('skips only the line below an ignore comment', () => {
    expect(checkCode('// terminology-ignore: A reason.', 'let room;', 'let crew;')).toEqual(['3: crew']);
  });
});

it('checks property names and string values, but not import paths or sentences', () => {
  const findInData = createTermFinder({ banned: [{ term: 'asked', replacement: 'requested' }], allowed: [] });
  const source = [
    "import { a } from './asked';",
    'type Request = { readonly askedAtMs: number };',
    "const request = { phase: 'restore:asked', message: 'it was asked for' };",
    'const key = { [a]: `${a}/asked/${a}` };',
    'const isAsked = { isAsked: true };',
  ].join('\n');
  const lines = passagesOfData('x.ts', source)
    .flatMap(findInData)
    .map(({ line }) => line);
  expect(lines).toEqual([2, 3, 4, 5]);
});
