import { describe, expect, it } from 'vitest';
import { runCommand } from '../testing/run-command';
import { parseManifests } from './parse';

const parse = (text: string) => parseManifests([{ name: 'a.yaml', text }], () => 'hunter2');

describe('parseManifests', () => {
  it('expands aliases, merge keys and secrets, and keeps YAML 1.1 booleans and dates as text', () => {
    const [document] = parse('a: &x { b: no, c: 2026-01-01 }\nd: { <<: *x, b: !secret KEY }');
    expect(document?.value).toEqual({ a: { b: 'no', c: '2026-01-01' }, d: { b: 'hunter2', c: '2026-01-01' } });
  });

  it('keeps a value that is too large for a number as text', () => {
    expect(parse('commit: 12345e678')[0]?.value).toEqual({ commit: '12345e678' });
  });

  it('prefers own keys and earlier merges, and reports a field behind an alias where it is used', () => {
    const [document] = parse('%YAML 1.1\n---\na: &x { b: no, c: 1 }\nd: { c: 2, <<: [*x, { b: 3 }] }\ne: *x');
    expect(document?.value).toMatchObject({ d: { b: 'no', c: 2 } });
    expect(document?.locate(['e', 'b'])).toMatchObject({ line: 5, column: 1 });
  });

  it.each([
    [[], 6, 1],
    [['spec', 'nics', 1, 'network'], 10, 9],
    [['spec', 'nics', 0], 9, 7],
    [['spec', 'missing', 'nics'], 7, 1],
  ])('finds the field %j after an empty document', (path, line, column) => {
    const text = 'a: 1\n---\n# empty\n---\n\nkind: VM\nspec:\n  nics:\n    - network: a\n    - { network: b }\n';
    expect(parse(text)[1]?.locate(path)).toEqual({ file: 'a.yaml', line, column, path });
    expect(parse(text.replaceAll('\n', '\r\n'))[1]?.locate(path)).toMatchObject({ line, column });
  });
});

describe('quorate apply before it connects', () => {
  const repeatedAlias = `a: &a ${'x'.repeat(100_000)}\nb: [${'*a,'.repeat(200)}]`;
  it.each([
    ['a syntax error', 'a: hunter2\nb: c: d', '<stdin>:2:4: invalid YAML'],
    ['a duplicate key', 'a: hunter2\na: 2', '<stdin>:2:1: invalid YAML: duplicated'],
    ['a variable without the prefix', 'a:\n  b: !secret TOKEN', '<stdin>:2:3: a.b: the secret TOKEN is missing'],
    ['an empty secret', 'a: !secret EMPTY', 'the secret EMPTY is missing or empty'],
    ['a number that JSON cannot hold', 'a: [1, .inf]', '<stdin>:1:8: a[1] must be a finite number'],
    ['a circular alias', 'a: &a [*a]', 'is nested too deeply'],
    ['aliases that expand too far', repeatedAlias, 'expand beyond the limit of 16 MiB'],
    ['an unknown tag', 'a: !hunter2 b', '<stdin>:1:4: invalid YAML: Unresolved tag'],
    ['an alias of another document', 'a: &hunter2 1\n---\nb: *hunter2', '<stdin>:3:4: invalid YAML: the alias'],
    ['an unquoted secret', 'a: |hunter2', 'invalid YAML'],
    ['a merged number', 'a: { <<: 1 }', '<stdin>:1:6: invalid YAML: << can only merge mappings'],
    ['deep nesting', `${'['.repeat(101)}${']'.repeat(101)}`, 'the document is nested too deeply'],
    ['a null byte', 'a: b\0', 'Save it as UTF-8'],
    ['a no-break space', 'a:\u00a0b\nc: d', '1:2: invalid YAML: the line contains a no-break space'],
    ['empty input', '# nothing\n---\n', 'contain 0 documents'],
  ])('rejects %s', async (_, input, message) => {
    const env = { TOKEN: 'hunter2', QUORATE_SECRET_EMPTY: '' };
    const { status, err } = await runCommand(['apply', '-f', '-'], { input, env });
    expect({ status, err }).toEqual({ status: 64, err: expect.stringContaining(message) });
    expect(err).not.toContain('hunter2');
  });

  it.each([
    ['apply shop.yaml', 'Run "quorate apply -f FILE"'],
    ['apply -f /dev/zero', '/dev/zero is larger than 16 MiB'],
    ['apply -f - --prune', '--prune requires --set'],
    ['apply -f - --timeout 0s', 'invalid --timeout'],
    ['apply -f - --secret-file KEY=hunter2', 'cannot read the file of the secret KEY: no such file'],
    ['export virtual', 'Use one of these kinds'],
    ['job schedule list --search ping -o yaml', '--search cannot be combined with -o yaml'],
  ])('rejects "%s"', async (line, message) => {
    const { status, err } = await runCommand(line.split(' '));
    expect({ status, err }).toEqual({ status: 64, err: expect.stringContaining(message) });
    expect(err).not.toContain('hunter2');
  });
});
