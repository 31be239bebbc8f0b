import { describe, expect, it } from 'vitest';
import { decideStart, type KnownMemberResponse, type StartFacts } from './stale-data';

const response = (overrides: Partial<KnownMemberResponse> = {}): KnownMemberResponse => ({
  index: '100',
  hasQuorum: true,
  hasStaleData: false,
  ...overrides,
});
const facts = (overrides: Partial<StartFacts>): StartFacts => ({
  ownIndex: 100n,
  notedIndex: 100n,
  others: [response(), response()],
  otherVoters: 2,
  waitedMs: 0,
  ...overrides,
});
const noQuorum = { hasQuorum: false };

describe('decideStart', () => {
  it.each<[string, Partial<StartFacts>, ReturnType<typeof decideStart>]>([
    ['starts if the log is up to date', {}, 'start'],
    ['starts if the log is newer than any recorded index', { ownIndex: 120n }, 'start'],
    ['starts if no index was recorded', { notedIndex: null, others: [] }, 'start'],
    ['rejects a stale log while the other voters have quorum', { ownIndex: 90n }, 'refuse'],
    [
      'rejects a stale log if only the other replicas know the newer index',
      { ownIndex: 90n, notedIndex: 90n },
      'refuse',
    ],
    ['waits indefinitely while no replica responds', { ownIndex: 90n, others: [], waitedMs: 10 ** 9 }, 'wait'],
    [
      'waits for the other voters to elect a leader',
      { ownIndex: 90n, others: [response(noQuorum), response(noQuorum)], waitedMs: 5_000 },
      'wait',
    ],
    [
      'starts if all replicas were rolled back together',
      { ownIndex: 90n, others: [response(noQuorum), response(noQuorum)], waitedMs: 16_000 },
      'start',
    ],
    [
      'waits longer if a voter does not respond',
      { ownIndex: 90n, others: [response(noQuorum)], waitedMs: 16_000 },
      'wait',
    ],
    [
      'starts after the timeout if the member is needed for quorum',
      { ownIndex: 90n, others: [response(noQuorum)], waitedMs: 121_000 },
      'start',
    ],
    [
      'starts if the quorum was also started from stale data',
      { ownIndex: 90n, others: [response({ hasStaleData: true }), response()] },
      'start',
    ],
    ['starts if the member is the only voter', { ownIndex: 90n, others: [], otherVoters: 0 }, 'start'],
  ])('%s', (_, overrides, expected) => {
    expect(decideStart(facts(overrides))).toBe(expected);
  });
});
