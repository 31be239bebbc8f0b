import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { root } from './paths.mjs';
import { createTermFinder, parseWordList, passagesOfMarkdown, passagesOfSource } from './terminology.mjs';

const findTerms = createTermFinder(parseWordList(readFileSync(join(root, 'STYLE.md'), 'utf8')));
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
