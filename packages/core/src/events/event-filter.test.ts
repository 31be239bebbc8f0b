import { describe, expect, it } from 'vitest';
import type { QuorateEvent } from './event';
import { type EventFilter, eventMatcher, expandTypes, isEmptyFilter } from './event-filter';

const event: QuorateEvent = {
  v: 1,
  id: '0a',
  type: 'leader.changed',
  event_src_id: 'n1',
  at: '2026-03-01T12:00:00.000Z',
  subject: 'n2',
  detail: 'term 7',
};

describe('a filter of events', () => {
  it.each<[string, EventFilter, boolean]>([
    ['takes everything when it asks for nothing', {}, true],
    ['takes a type', { type: 'leader.changed' }, true],
    ['takes all types of a noun', { type: 'member,leader' }, true],
    ['leaves out other types', { type: 'member' }, false],
    ['leaves out everything when it names a type that does not exist', { type: 'lead' }, false],
    ['takes the subject as a whole', { subject: 'n2' }, true],
    ['leaves out a subject that only begins alike', { subject: 'n' }, false],
    ['takes the replica that told', { replica: 'n1' }, true],
    ['leaves out what another replica told', { replica: 'n2' }, false],
    ['takes a text in whatever case', { text: 'TERM 7' }, true],
    ['leaves out what lacks the text', { text: 'term 8' }, false],
    ['wants all that it asks for', { type: 'leader', text: 'term 8' }, false],
  ])('%s', (_, filter, expected) => {
    expect(eventMatcher(filter)(event)).toBe(expected);
  });

  it('says whether it leaves anything out', () => {
    expect(isEmptyFilter({ type: undefined })).toBe(true);
    expect(isEmptyFilter({ text: 'x' })).toBe(false);
  });

  it('expands nouns to types, each once', () => {
    expect(expandTypes('leader,leader.changed,nothing')).toEqual(['leader.changed', 'leader.transferred']);
  });
});
