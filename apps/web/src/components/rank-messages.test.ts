import { describe, expect, it } from 'vitest';
import { describeOtherMessages, findTopMessage, type RankedMessage } from './rank-messages';

const restore: RankedMessage = { id: 'restore', topic: 'outage', tone: 'info' };
const failover: RankedMessage = { id: 'failover', topic: 'serving', tone: 'info' };
const noBackup: RankedMessage = { id: 'no backup', topic: 'page', tone: 'critical' };
const noKit: RankedMessage = { id: 'no kit', topic: 'page', tone: 'warning' };
const hint: RankedMessage = { id: 'hint', topic: 'page', tone: 'info' };

describe('the top message of the status line', () => {
  it.each([
    ['an outage over a critical message', [noBackup, restore], restore],
    ['a critical message over a failover', [failover, noBackup], noBackup],
    ['a failover over a warning of the page', [noKit, failover], failover],
    ['the more severe message of one topic', [hint, noKit], noKit],
  ])('prefers %s', (_case, messages, top) => expect(findTopMessage(messages)).toBe(top));

  it('says if it hides a critical message', () => {
    expect(describeOtherMessages([restore, noBackup, hint])).toBe('2 more (1 critical)');
    expect(describeOtherMessages([noBackup, hint])).toBe('1 more');
  });
});
