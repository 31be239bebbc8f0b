import { describe, expect, it } from 'vitest';
import { judgeStart, type KnownMemberAnswer, type StartFacts } from './went-back';

const answer = (part: Partial<KnownMemberAnswer> = {}): KnownMemberAnswer => ({
  index: '100',
  hasQuorum: true,
  wentBack: false,
  ...part,
});
const facts = (part: Partial<StartFacts>): StartFacts => ({
  ownIndex: 100n,
  notedIndex: 100n,
  others: [answer(), answer()],
  otherVoters: 2,
  waitedMs: 0,
  ...part,
});
const alone = { hasQuorum: false };

describe('a member that is about to start', () => {
  it.each<[string, Partial<StartFacts>, ReturnType<typeof judgeStart>]>([
    ['starts with what it had', {}, 'start'],
    ['starts with more than anybody heard of', { ownIndex: 120n }, 'start'],
    ['starts when nobody knows anything of it', { notedIndex: null, others: [] }, 'start'],
    ['is refused when it noted more, and a quorum lives', { ownIndex: 90n }, 'refuse'],
    [
      'is refused when its own note went back with its data, and others know better',
      { ownIndex: 90n, notedIndex: 90n },
      'refuse',
    ],
    ['waits while nobody answers, for as long as it takes', { ownIndex: 90n, others: [], waitedMs: 10 ** 9 }, 'wait'],
    [
      'waits for an election of the others',
      { ownIndex: 90n, others: [answer(alone), answer(alone)], waitedMs: 5_000 },
      'wait',
    ],
    [
      'starts when all went back together',
      { ownIndex: 90n, others: [answer(alone), answer(alone)], waitedMs: 16_000 },
      'start',
    ],
    ['waits longer for one that does not answer', { ownIndex: 90n, others: [answer(alone)], waitedMs: 16_000 }, 'wait'],
    [
      'starts when the cluster cannot do without it',
      { ownIndex: 90n, others: [answer(alone)], waitedMs: 121_000 },
      'start',
    ],
    [
      'starts as the last one of those that went back together',
      { ownIndex: 90n, others: [answer({ wentBack: true }), answer()] },
      'start',
    ],
    ['starts as the only voter: there is nobody to ask', { ownIndex: 90n, others: [], otherVoters: 0 }, 'start'],
  ])('%s', (_, part, expected) => {
    expect(judgeStart(facts(part))).toBe(expected);
  });
});
