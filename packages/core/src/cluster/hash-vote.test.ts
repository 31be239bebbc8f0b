import { describe, expect, it } from 'vitest';
import { confirmVerdicts, type HashVerdict, hashText, judgeHashes, type MemberHash } from './hash-vote';

const of = (name: string, hash: number, compactRevision = '5'): MemberHash => ({
  id: name,
  name,
  hash,
  compactRevision,
});
const names = (verdict: HashVerdict) =>
  verdict.kind === 'minority' ? verdict.wrong.map(({ name }) => name) : verdict.kind;

describe('judgeHashes', () => {
  it.each<[string, number, MemberHash[], string | string[]]>([
    ['nothing was heard', 3, [], 'same'],
    ['one answers alone', 3, [of('a', 1)], 'same'],
    ['all agree', 3, [of('a', 1), of('b', 1), of('c', 1)], 'same'],
    ['one of three differs', 3, [of('a', 1), of('b', 2), of('c', 1)], ['b']],
    [
      'two of five differ, each in its own way',
      5,
      [of('a', 1), of('b', 2), of('c', 1), of('d', 3), of('e', 1)],
      ['b', 'd'],
    ],
    ['two of two differ', 2, [of('a', 1), of('b', 2)], 'split'],
    ['all of three differ', 3, [of('a', 1), of('b', 2), of('c', 3)], 'split'],
    ['two agree against one of five, and two are silent', 5, [of('a', 1), of('b', 1), of('c', 2)], 'split'],
    ['one counts from another compaction', 3, [of('a', 1), of('b', 2, '9'), of('c', 1)], 'same'],
    [
      'one of three differs, and one counts from another compaction',
      3,
      [of('a', 1), of('b', 2), of('c', 1, '9')],
      'split',
    ],
  ])('where %s', (_title, voters, answers, expected) => {
    expect(names(judgeHashes(voters, answers))).toEqual(expected);
  });
});

describe('confirmVerdicts', () => {
  const minority = (...wrong: string[]): HashVerdict => ({
    kind: 'minority',
    wrong: wrong.map((name) => of(name, 2)),
    right: [of('x', 1), of('y', 1)],
  });

  it('names who is alone in every round', () => {
    expect(names(confirmVerdicts([minority('a'), minority('a'), minority('a')]))).toEqual(['a']);
    expect(names(confirmVerdicts([minority('a', 'b'), minority('b'), minority('a', 'b')]))).toEqual(['b']);
  });

  it.each([
    ['no round was held', []],
    ['they differ in who it is', [minority('a'), minority('b')]],
    ['one round found all alike', [minority('a'), { kind: 'same', compared: 3 } as const, minority('a')]],
    ['the last one did', [minority('a'), { kind: 'same', compared: 3 } as const]],
  ])('names nobody where %s', (_title, rounds) => {
    expect(names(confirmVerdicts(rounds))).toBe('same');
  });
});

it('hashes are written as eight digits', () => {
  expect([hashText(0), hashText(255), hashText(4_294_967_295)]).toEqual(['00000000', '000000ff', 'ffffffff']);
});
