import type { QuorateEvent } from '@quorate/core/events/event';
import { describe, expect, it } from 'vitest';
import { applyMessage, mergeEvents } from './event-feed';

const event = (id: string): QuorateEvent => ({
  v: 1,
  id,
  type: 'leader.changed',
  event_src_id: 'n1',
  subjectId: null,
  project: null,
  at: '2026-03-01T12:00:00.000Z',
  subject: 'n1',
  detail: '',
});
const events = (...ids: string[]): QuorateEvent[] => ids.map(event);
const ids = (list: readonly QuorateEvent[]): string => list.map(({ id }) => id).join(' ');

describe('merging streamed events', () => {
  it('sorts events newest first and removes duplicates', () => {
    const first = applyMessage([], { kind: 'reset', events: events('3', '2', '1') });
    expect(ids(applyMessage(first, { kind: 'events', events: events('3', '4', '5') }))).toBe('5 4 3 2 1');
  });

  it('returns the same array when a message has no new events', () => {
    const known = events('2', '1');
    expect(applyMessage(known, { kind: 'reset', events: events('2', '1') })).toBe(known);
  });

  it('prepends streamed events to the loaded pages without duplicates', () => {
    expect(ids(mergeEvents(events('6', '5', '4'), events('4', '3', '2')))).toBe('6 5 4 3 2');
  });

  it('skips streamed events that are older than the loaded pages', () => {
    expect(ids(mergeEvents(events('5', '1'), events('4', '3')))).toBe('5 4 3');
  });

  it('inserts an event from a replica with a lagging clock in ID order', () => {
    expect(ids(mergeEvents(events('35'), events('4', '3')))).toBe('4 35 3');
  });
});
