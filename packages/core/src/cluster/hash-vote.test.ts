import { describe, expect, it } from 'vitest';
import { compareHashes, confirmVerdicts, formatHash, type HashVerdict, type MemberHash } from './hash-vote';

const memberHash = (name: string, hash: number, compactRevision = '5'): MemberHash => ({
  id: name,
  name,
  hash,
  compactRevision,
});
const names = (verdict: HashVerdict) =>
  verdict.kind === 'minority' ? verdict.wrong.map(({ name }) => name) : verdict.kind;

describe('compareHashes', () => {
  it.each<[string, number, MemberHash[], string | string[]]>([
    ['no voter responds', 3, [], 'same'],
    ['only one voter responds', 3, [memberHash('a', 1)], 'same'],
    ['all agree', 3, [memberHash('a', 1), memberHash('b', 1), memberHash('c', 1)], 'same'],
    ['one of three differs', 3, [memberHash('a', 1), memberHash('b', 2), memberHash('c', 1)], ['b']],
    [
      'two of five differ from the rest and from each other',
      5,
      [memberHash('a', 1), memberHash('b', 2), memberHash('c', 1), memberHash('d', 3), memberHash('e', 1)],
      ['b', 'd'],
    ],
    ['two of two differ', 2, [memberHash('a', 1), memberHash('b', 2)], 'split'],
    ['all of three differ', 3, [memberHash('a', 1), memberHash('b', 2), memberHash('c', 3)], 'split'],
    [
      'two agree against one of five, and two do not respond',
      5,
      [memberHash('a', 1), memberHash('b', 1), memberHash('c', 2)],
      'split',
    ],
    [
      'one has a different compaction revision',
      3,
      [memberHash('a', 1), memberHash('b', 2, '9'), memberHash('c', 1)],
      'same',
    ],
    [
      'one of three differs, and another has a different compaction revision',
      3,
      [memberHash('a', 1), memberHash('b', 2), memberHash('c', 1, '9')],
      'split',
    ],
  ])('returns the expected verdict when %s', (_title, voters, hashes, expected) => {
    expect(names(compareHashes(voters, hashes))).toEqual(expected);
  });
});

describe('confirmVerdicts', () => {
  const minority = (...wrong: string[]): HashVerdict => ({
    kind: 'minority',
    wrong: wrong.map((name) => memberHash(name, 2)),
    right: [memberHash('x', 1), memberHash('y', 1)],
  });

  it('reports the members that are in the minority in every round', () => {
    expect(names(confirmVerdicts([minority('a'), minority('a'), minority('a')]))).toEqual(['a']);
    expect(names(confirmVerdicts([minority('a', 'b'), minority('b'), minority('a', 'b')]))).toEqual(['b']);
  });

  it.each([
    ['there are no rounds', []],
    ['the rounds name different members', [minority('a'), minority('b')]],
    ['all hashes matched in one round', [minority('a'), { kind: 'same', compared: 3 } as const, minority('a')]],
    ['all hashes matched in the last round', [minority('a'), { kind: 'same', compared: 3 } as const]],
  ])('reports no member when %s', (_title, rounds) => {
    expect(names(confirmVerdicts(rounds))).toBe('same');
  });
});

it('formatHash formats a hash as eight hex digits', () => {
  expect([formatHash(0), formatHash(255), formatHash(4_294_967_295)]).toEqual(['00000000', '000000ff', 'ffffffff']);
});
