import { describe, expect, it } from 'vitest';
import type { QuorateEvent } from './event';
import { type EventFilter, eventMatcher, expandTypes, isEmptyFilter } from './event-filter';

const event: QuorateEvent = {
  v: 1,
  id: '0a',
  type: 'leader.changed',
  event_src_id: 'n1',
  subjectId: null,
  project: null,
  at: '2026-03-01T12:00:00.000Z',
  subject: 'n2',
  detail: 'term 7',
};

describe('event filter', () => {
  it.each<[string, EventFilter, boolean]>([
    ['matches any event if the filter is empty', {}, true],
    ['matches a type', { type: 'leader.changed' }, true],
    ['matches all types in a category', { type: 'member,leader' }, true],
    ['excludes other types', { type: 'member' }, false],
    ['matches nothing for an unknown type', { type: 'lead' }, false],
    ['matches the exact subject', { subject: 'n2' }, true],
    ['does not match a prefix of the subject', { subject: 'n' }, false],
    ['matches the reporting replica', { replica: 'n1' }, true],
    ['excludes events from other replicas', { replica: 'n2' }, false],
    ['matches text case-insensitively', { text: 'TERM 7' }, true],
    ['matches the sentence that the log shows', { text: 'became the leader' }, true],
    ['excludes events without the text', { text: 'term 8' }, false],
    ['requires all criteria to match', { type: 'leader', text: 'term 8' }, false],
  ])('%s', (_, filter, expected) => {
    expect(eventMatcher(filter)(event)).toBe(expected);
  });

  it('follows the ID of a VM, whatever its name is', () => {
    const matches = eventMatcher({ subjectId: 'id' });
    expect(matches({ ...event, subject: 'renamed', subjectId: 'id' })).toBe(true);
    expect(matches({ ...event, subjectId: 'other' })).toBe(false);
    expect(isEmptyFilter({ subjectId: 'id' })).toBe(false);
  });

  it('is empty only if no criterion is set', () => {
    expect(isEmptyFilter({ type: undefined })).toBe(true);
    expect(isEmptyFilter({ text: 'x' })).toBe(false);
  });

  it('expands categories to types without duplicates', () => {
    expect(expandTypes('leader,leader.changed,nothing')).toEqual(['leader.changed', 'leader.transferred']);
  });
});
